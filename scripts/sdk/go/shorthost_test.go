package ablygo

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// buildWorker builds testdata/worker.go.tmpl with the given option of the SDK for the host.
func buildWorker(t *testing.T, option string) string {
	dir := t.TempDir()
	must(t, os.CopyFS(filepath.Join(dir, "backend"), os.DirFS("../../../packaging/libraries/go/backend")))
	for _, path := range []string{"go.mod", "go.sum", "testdata/worker.go.tmpl"} {
		text := strings.ReplaceAll(string(try(os.ReadFile(path))(t)), "WithEndpoint(job.Endpoint())", option)
		must(t, os.WriteFile(filepath.Join(dir, strings.TrimSuffix(filepath.Base(path), ".tmpl")), []byte(text), 0o600))
	}
	build := exec.Command("go", "build", "-C", dir, "-o", "worker")
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	return filepath.Join(dir, "worker")
}

func TestWorkerWithAHostWithoutADot(t *testing.T) {
	must(t, connect(t).Channels.Get("hosts:a").Attach(t.Context()))
	endpoint := buildWorker(t, "WithEndpoint(job.Endpoint())")
	for _, c := range []struct {
		name, program, host string
		allow, warns        bool
	}{
		{"Endpoint", endpoint, "innkeeper", false, true},
		{"a full name", endpoint, "innkeeper.test", false, false},
		{"AllowShortHosts", endpoint, "innkeeper", true, false},
		{"WithRESTHost", buildWorker(t, "WithRESTHost(job.Host)"), "innkeeper", false, true},
	} {
		worker := exec.Command(c.program)
		worker.Env = append(os.Environ(), "INNKEEPER_URL=http://"+c.host+":"+os.Getenv("INNKEEPER_PORT"), fmt.Sprint("ALLOW=", c.allow))
		output, err := worker.CombinedOutput()
		published := strings.Contains(string(output), "published through "+c.host+": <nil>")
		warned := strings.Contains(string(output), "has no dot")
		if err != nil || !published || warned != c.warns {
			t.Errorf("%s: the worker printed %q (%v)", c.name, output, err)
		}
	}
}
