package node

import (
	"net/http"
	"strings"
	"testing"

	"innkeeper/cmd/node/internal/health"
)

// health checks the answer of the health path to all methods that load balancers use.
func (r *running) health(status int, text string) {
	r.t.Helper()
	for _, method := range []string{http.MethodGet, http.MethodHead, http.MethodOptions} {
		res, body := request(r.t, method, "http://"+r.ClientAddr()+health.ClientPath, "", "", nil)
		if res.StatusCode != status || method != http.MethodHead && !strings.Contains(string(body), text) {
			r.t.Errorf("%s %s: %s %q, want %d with %q", method, health.ClientPath, res.Status, body, status, text)
		}
		if res.Header.Get("Cache-Control") != "no-store" {
			r.t.Errorf("%s %s may be cached: %v", method, health.ClientPath, res.Header)
		}
	}
}

func TestHealthOfAServingNode(t *testing.T) {
	t.Parallel()
	n := run(t, settings(t.TempDir())).ready()
	n.health(http.StatusOK, "ready")
	n.boot.Load().health.SetStopping()
	n.health(http.StatusServiceUnavailable, "stopping")
}

func TestHealthWithoutALease(t *testing.T) {
	t.Parallel()
	cfg := settings(t.TempDir())
	cfg.Node.Join, cfg.Node.BootstrapExpect = []string{freeAddr(t)}, 0
	n := run(t, cfg)
	<-n.Started()
	n.health(http.StatusServiceUnavailable, "just started")
}
