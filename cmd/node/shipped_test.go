package node

import (
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"innkeeper/cluster/secure"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/control"
)

// secretReference matches the references of shipped configurations to the files that their installation creates.
var secretReference = regexp.MustCompile(`\$\{(?:file|generated):[^}]*\}`)

// loadShipped loads a configuration with a random secret, and moves its addresses and data to those of a test.
func loadShipped(t *testing.T, text string) config.Config {
	t.Helper()
	dir, path := t.TempDir(), ""
	if text != "" {
		path = filepath.Join(dir, "innkeeper.yaml")
		if err := os.WriteFile(path, []byte(secretReference.ReplaceAllLiteralString(text, secure.NewSecret())), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cfg, _, findings, err := config.Start(path, nil, nil)
	if err == nil {
		err = config.RefuseUnsafe(path, findings)
	}
	if err != nil {
		t.Fatal(err)
	}
	here := settings(filepath.Join(dir, "data"))
	cfg.Cluster.Partitions, cfg.Node.DataDir = here.Cluster.Partitions, here.Node.DataDir
	cfg.Node.Listen, cfg.Node.AdminListen = here.Node.Listen, here.Node.AdminListen
	cfg.Node.ClusterListen, cfg.Node.GossipListen = here.Node.ClusterListen, here.Node.GossipListen
	return cfg
}

// TestShippedConfigurationsAreClosed calls every admin route without a credential, from this machine, which is the most trusted place.
func TestShippedConfigurationsAreClosed(t *testing.T) {
	t.Parallel()
	read := func(name string) string {
		text, err := os.ReadFile("../../packaging/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	var values struct{ Config yaml.Node }
	if err := yaml.Unmarshal([]byte(read("helm/innkeeper/values.yaml")), &values); err != nil {
		t.Fatal(err)
	}
	chart, err := yaml.Marshal(&values.Config)
	if err != nil {
		t.Fatal(err)
	}
	// Each of these needs a reason: it holds no data, or it checks a credential itself.
	open := []string{
		"GET /dashboard", "GET /dashboard/", "GET /healthz", "GET /metrics", "GET /readyz", "GET /session", "GET /sign-on", "GET /signed-on",
	}
	for name, text := range map[string]string{"serve": "", "package": read("innkeeper.yaml"), "container": read("container.yaml"), "helm": string(chart)} {
		t.Run(name, func(t *testing.T) {
			n := run(t, loadShipped(t, text)).ready()
			admitted := map[string]bool{}
			for _, route := range n.adminTable().Routes {
				request := requestOf(route)
				if anonymousStatus(t, n.AdminAddr(), request) != http.StatusUnauthorized {
					admitted[request] = true
				}
			}
			if got := slices.Sorted(maps.Keys(admitted)); !slices.Equal(got, open) {
				t.Errorf("without a credential:\n got %q\nwant %q", got, open)
			}
			if status := anonymousStatus(t, n.AdminAddr(), "POST "+control.SessionPath); status != http.StatusUnauthorized {
				t.Errorf("signing in without a token: status %d", status)
			}
		})
	}
}

func anonymousStatus(t *testing.T, address, request string) int {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+address+routeParameter.ReplaceAllString(path, "x"), nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	return response.StatusCode
}
