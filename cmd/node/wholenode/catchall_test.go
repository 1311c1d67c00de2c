package wholenode

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

func TestWebhookThatHitsACatchAllRouteWarns(t *testing.T) {
	const warning = "a whole HTML page"
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		var repaired atomic.Bool
		a := withRules(c, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/html")
			if repaired.Load() {
				io.WriteString(w, "ok")
			} else {
				io.WriteString(w, `<!doctype html><html><body><div id="root"></div></body></html>`)
			}
		}), "state", "occupancy")
		a.Expect(a.Change("POST", "/rules/state/test", ""), warning)
		a.MustOpen("ably/websocket", nodetest.Ann, "room")
		time.Sleep(nodetest.Spread)
		for _, rule := range []string{"state", "occupancy"} {
			a.Expect(a.Change("GET", "/rules/"+rule, ""), "healthy", "web_page")
		}
		if status := a.AwaitStatus(warning, true); strings.Contains(status, "rule_degraded") {
			t.Errorf("a page degrades the cluster, although the events may have arrived: %s", status)
		}

		repaired.Store(true)
		a.MustOpen("ably/websocket", nodetest.Ann, "another-room")
		time.Sleep(nodetest.Spread)
		if got := a.Change("GET", "/rules/state", ""); strings.Contains(got, "web_page") {
			t.Errorf("the status of a repaired target warns: %s", got)
		}
		if got := a.Change("POST", "/rules/state/test", ""); strings.Contains(got, warning) {
			t.Errorf("the test of a repaired target warns: %s", got)
		}
	})
}
