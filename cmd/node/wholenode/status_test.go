package wholenode

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

func TestStatusNamesOutboxesAndWorkerGroups(t *testing.T) {
	withOutbox := func(c *config.Config) { // nothing listens on that port of the backend's host
		c.Apps[0].Outboxes = []config.Outbox{{ID: "orders", DSN: "postgres://user:hunter2@10.0.1.1:5432/shop", Table: "outbox", Partitions: 1}}
	}
	nodetest.Run(t, nodetest.Options{Configure: withOutbox}, func(c *nodetest.Cluster) {
		c.Go("status", func(a *nodetest.App) {
			if status := a.AwaitStatus("outbox orders of app demo is failing", true); strings.Contains(status, "hunter2") {
				a.Fatalf("the status shows the database password: %s", status)
			}
			group := a.CreateWithAllDialects().URL("/worker-groups/bots?" + a.AblyQuery(nodetest.User{WithKey: true}))
			_, err := a.Call("PUT", group, `{"prefix":"private:"}`)
			a.Must(err)
			a.AwaitStatus("workers_lacking", false)
			a.MustOpen("pusher/websocket", nodetest.Ann, "private:job")
			a.Expect(a.AwaitStatus("workers_lacking", true), "worker group bots of app "+a.ID, "no worker can take 1 of its 1 channel")
			_, err = a.Call("DELETE", group, "")
			a.Must(err)
			a.AwaitStatus("workers_lacking", false)
		})
	})
}

// The second node starts when the first one is ready, as in a StatefulSet with podManagementPolicy OrderedReady.
func TestOrderedStartBecomesReadyOnce(t *testing.T) {
	ordered := func(c *config.Config) { c.Node.OrderedStart, c.Node.Join = true, c.Node.Join[:1] }
	nodetest.Run(t, nodetest.Options{Nodes: 2, Configure: ordered, Manual: true}, func(c *nodetest.Cluster) {
		kubelet, began := c.App().HTTP, time.Now()
		var answers []int // of the first node, without repeats
		probeUntil := func(done func() bool) {
			for ; !done(); time.Sleep(50 * time.Millisecond) {
				if response, err := kubelet.Get("http://" + nodetest.NodeIP(0) + nodetest.AdminPort + "/readyz"); err == nil {
					response.Body.Close()
					answers = slices.Compact(append(answers, response.StatusCode))
				}
				if time.Since(began) > nodetest.Patience {
					c.T.Fatalf("the nodes do not become ready; the first one answered %v", answers)
				}
			}
		}
		for _, n := range c.Nodes {
			n.Start()
			probeUntil(func() bool { return slices.Contains(answers, http.StatusOK) })
		}
		probeUntil(func() bool { return c.Nodes[0].Ready() == nil && c.Nodes[1].Ready() == nil })
		if !slices.Equal(answers, []int{http.StatusServiceUnavailable, http.StatusOK}) {
			c.T.Errorf("the first node answered %v, want 503 and then 200", answers)
		}
	})
}
