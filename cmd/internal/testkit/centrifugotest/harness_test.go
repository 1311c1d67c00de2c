package centrifugotest

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"innkeeper/cmd/internal/testkit/process"
	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/centrifugo/configfile"
)

const (
	tokenSecret = "token-secret"
	apiKey      = "api-key"
	// patience bounds every wait for an event.
	patience = 60 * time.Second
)

var pushTimeout = flag.Duration("push-timeout", patience, "how long a client waits for a reply or push")

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func address(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

// await polls until check returns nil.
func await(t testing.TB, check func() error) {
	t.Helper()
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(patience); ; <-poll.C {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// member is a node that runs in this process.
type member struct {
	*node.Node
	flags     map[string]string
	grpc, api string // the addresses of the optional listeners
}

// load combines a Centrifugo configuration with the member's flags, as innkeeper serve does.
func (m *member) load(t *testing.T, centrifugoJSON string) config.Config {
	t.Helper()
	imported, err := configfile.Import(configfile.Source{Name: "config.json", Text: []byte(centrifugoJSON)}, "centrifugo")
	if err != nil {
		t.Fatal(err)
	}
	cfg, _, _, err := config.StartOver(imported.Config, "", nil, m.flags)
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// startCluster runs n nodes with a Centrifugo configuration, on free ports instead of the configured ones.
func startCluster(t *testing.T, n int, centrifugoJSON string) []*member {
	t.Helper()
	members := launch(t, n, n, centrifugoJSON)
	for _, m := range members {
		await(t, m.Ready)
	}
	return members
}

// launch starts some of the n nodes of a cluster, and does not wait for them.
func launch(t *testing.T, started, n int, centrifugoJSON string) []*member {
	t.Helper()
	ports, dir := must(process.FreePorts(3*n)), t.TempDir()
	var gossip []string
	for i := range n {
		gossip = append(gossip, address(ports[3*i]))
	}
	var members []*member
	for i := range started {
		m := &member{grpc: address(ports[3*i+1]), api: address(ports[3*i+2]), flags: map[string]string{
			"node.data_dir": filepath.Join(dir, strconv.Itoa(i)), "node.listen": address(0), "node.admin_listen": address(0),
			"node.cluster_listen": address(0), "node.gossip_listen": gossip[i], "node.join": strings.Join(gossip, ","),
			"node.bootstrap_expect": strconv.Itoa(n), "cluster.partitions": "8", "admin.anonymous": "admin",
		}}
		if strings.Contains(centrifugoJSON, `"grpc_api"`) {
			m.flags["node.centrifugo.grpc_listen"] = m.grpc
		}
		if strings.Contains(centrifugoJSON, `"internal_port"`) {
			m.flags["node.centrifugo.api_listen"] = m.api
		}
		m.Node = must(node.New(node.Options{Config: m.load(t, centrifugoJSON)}))
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			m.Run(context.Background())
		}()
		t.Cleanup(func() { m.Kill(); <-stopped })
		members = append(members, m)
	}
	return members
}

// request returns the status and the body of a response. header holds pairs of name and value.
func request(method, url, body string, header ...string) (int, string) {
	r := must(http.NewRequest(method, url, strings.NewReader(body)))
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	r.Host = r.Header.Get("Host")
	response, err := (&http.Client{Timeout: patience, Transport: process.Web.Transport}).Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body) // A truncated body fails the caller's comparison.
	return response.StatusCode, string(text)
}

func callAPI(base, method, body string) string {
	_, text := request(http.MethodPost, "http://"+base+"/api/"+method, body, "X-API-Key", apiKey)
	return text
}

func sign(secret, claimsJSON string) string {
	var claims jwt.MapClaims
	if err := json.Unmarshal([]byte(claimsJSON), &claims); err != nil {
		panic(err)
	}
	return must(jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(secret)))
}

func connectCommand(claimsJSON string) string {
	return fmt.Sprintf(`"connect":{"token":%q}`, sign(tokenSecret, claimsJSON))
}

func expectContains(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Fatalf("got %s\nwant it to contain %s", got, part)
		}
	}
}
