package sharedrules

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cmd/internal/testkit/memnet"
	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
	"innkeeper/raftstore"
)

// awaitStatus waits until the status contains a text, or until it does not, and returns it.
func (a *app) awaitStatus(text string, present bool) string {
	a.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(time.Second) {
		status, err := a.admin("GET", "/cluster?health=true", "")
		if a.must(err); strings.Contains(status, text) == present {
			return status
		} else if time.Now().After(deadline) {
			a.fatalf("want the presence of %q in the status to be %v: %s", text, present, status)
		}
	}
}

func TestStatusNamesOutboxesAndWorkerGroups(t *testing.T) {
	withOutbox := func(c *config.Config) { // nothing listens on that port of the backend's host
		c.Apps[0].Outboxes = []config.Outbox{{ID: "orders", DSN: "postgres://user:hunter2@10.0.1.1:5432/shop", Table: "outbox", Partitions: 1}}
	}
	run(t, 1, withOutbox, func(c *cluster) {
		c.task("status", func(a *app) {
			if status := a.awaitStatus("outbox orders of app demo is failing", true); strings.Contains(status, "hunter2") {
				a.fatalf("the status shows the database password: %s", status)
			}
			group := a.createWithAllDialects().url("/worker-groups/bots?" + a.ablyQuery(user{withKey: true}))
			_, err := a.call("PUT", group, `{"prefix":"private:"}`)
			a.must(err)
			a.awaitStatus("workers_lacking", false)
			a.mustOpen("pusher/websocket", ann, "private:job")
			a.expect(a.awaitStatus("workers_lacking", true), "worker group bots of app "+a.id, "no worker can take 1 of its 1 channels")
			_, err = a.call("DELETE", group, "")
			a.must(err)
			a.awaitStatus("workers_lacking", false)
		})
	})
}

// The second node starts when the first one is ready, as in a StatefulSet with podManagementPolicy OrderedReady.
func TestOrderedStartBecomesReadyOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // for net/http to finish closing its connections
		network, began := memnet.New(1), time.Now()
		defer network.Close()
		kubelet := network.Host("10.0.2.1")
		dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return kubelet.Dial(ctx, addr) }
		web := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
		var running sync.WaitGroup
		defer running.Wait()
		var nodes []*node.Node
		var answers []int // of the first node, without repeats
		probeUntil := func(done func() bool) {
			for ; !done(); time.Sleep(50 * time.Millisecond) {
				if response, err := web.Get("http://" + nodeIP(0) + ":8001/readyz"); err == nil {
					response.Body.Close()
					answers = slices.Compact(append(answers, response.StatusCode))
				}
				if time.Since(began) > patience {
					t.Fatalf("the nodes do not become ready; the first one answered %v", answers)
				}
			}
		}
		for i := range 2 {
			cfg := nodeConfig(t, i, 2)
			cfg.Node.OrderedStart = true
			n, err := node.New(node.Options{
				Config: cfg, Net: network.Host(nodeIP(i)), Disk: raftstore.NewMemDisk(), TrustAdmin: true,
				Boottime: func() time.Duration { return time.Since(began) }, Logger: slog.New(slog.DiscardHandler),
			})
			if err != nil {
				t.Fatal(err)
			}
			nodes = append(nodes, n)
			running.Go(func() { n.Run(t.Context()) })
			defer n.Kill()
			probeUntil(func() bool { return slices.Contains(answers, http.StatusOK) })
		}
		probeUntil(func() bool { return nodes[0].Ready() == nil && nodes[1].Ready() == nil })
		if !slices.Equal(answers, []int{http.StatusServiceUnavailable, http.StatusOK}) {
			t.Errorf("the first node answered %v, want 503 and then 200", answers)
		}
	})
}
