package ablygo

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// buildWorker builds testdata/worker.go.tmpl as a stripped program that passes Job.Host to an option of the SDK.
func buildWorker(t *testing.T, option string, flags ...string) string {
	dir := t.TempDir()
	must(t, os.CopyFS(filepath.Join(dir, "backend"), os.DirFS("../../../packaging/libraries/go/backend")))
	for _, path := range []string{"go.mod", "go.sum", "testdata/worker.go.tmpl"} {
		text := strings.ReplaceAll(string(try(os.ReadFile(path))(t)), "WithEndpoint", option)
		must(t, os.WriteFile(filepath.Join(dir, strings.TrimSuffix(filepath.Base(path), ".tmpl")), []byte(text), 0o600))
	}
	build := exec.Command("go", append([]string{"build", "-C", dir, "-o", "worker", "-ldflags=-s -w"}, flags...)...)
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	return filepath.Join(dir, "worker")
}

func TestWorkerWithAHostWithoutADot(t *testing.T) {
	must(t, connect(t).Channels.Get("hosts:a").Attach(t.Context()))
	// Inlining changes the name of the option's closure.
	endpoint := buildWorker(t, "WithEndpoint", "-gcflags=", "-gcflags=github.com/ably/ably-go/ably=")
	for _, c := range []struct {
		name, program, host string
		allow               bool
		want                string
	}{
		{"WithEndpoint", endpoint, "innkeeper", false, `the host "innkeeper" has no dot`},
		{"without inlining", buildWorker(t, "WithEndpoint", "-gcflags=-l"), "innkeeper", false, `the host "innkeeper" has no dot`},
		{"a full name", endpoint, "innkeeper.test", false, "published through innkeeper.test: <nil>"},
		{"AllowShortHosts", endpoint, "innkeeper", true, "blocked a connection to innkeeper.realtime.ably.net"},
		{"WithRESTHost", buildWorker(t, "WithRESTHost"), "innkeeper", false, "published through innkeeper: <nil>"},
	} {
		worker := exec.Command(c.program)
		worker.Env = append(os.Environ(), "INNKEEPER_URL=http://"+c.host+":"+os.Getenv("INNKEEPER_PORT"), fmt.Sprint("ALLOW=", c.allow))
		if output, err := worker.CombinedOutput(); err != nil || !strings.Contains(string(output), c.want) {
			t.Errorf("%s: the worker printed %q (%v), want %q", c.name, output, err, c.want)
		}
	}
}
