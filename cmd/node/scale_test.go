package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

// witness is a client of a node that all others come and go beside. Whatever it attaches to needs a majority.
type witness struct {
	strictClient
	attached int
}

func (w *witness) attachMore() {
	w.app.T.Helper()
	w.attached++
	w.attach(fmt.Sprint("chat:", w.attached))
}

// stop stops a node in order, while the witness goes on.
func (w *witness) stop(n *nodetest.Node) {
	w.app.T.Helper()
	ended := make(chan error, 1)
	go func() { ended <- n.Stop() }()
	pace := time.NewTicker(100 * time.Millisecond) // a connection may attach to 200 channels
	defer pace.Stop()
	for deadline := time.After(nodetest.Patience); ; {
		select {
		case err := <-ended:
			if err != nil {
				w.app.T.Errorf("a node ended with %v", err)
			}
			return
		case <-pace.C:
			w.attachMore()
		case <-deadline:
			w.app.Fatalf("node %d does not stop", n.Index)
		}
	}
}

func standalone(c *config.Config) { c.Node.Join, c.Node.BootstrapExpect = nil, 1 }

// joinVia makes nodes join the cluster of another.
func joinVia(seed *nodetest.Node, nodes ...*nodetest.Node) {
	for _, n := range nodes {
		n.Config.Node.Join, n.Config.Node.BootstrapExpect = []string{seed.Config.Node.GossipListen}, 0
		n.Config.StateEvents.VacatedDelay = time.Minute
	}
}

func stateEvents(a *nodetest.App) []event {
	a.T.Helper()
	var page struct{ Events []event }
	getJSON(a, "/events", &page)
	return page.Events
}

// TestScaling: five nodes, one stopped after the other until one is left, then three. Those that run always serve.
func TestScaling(t *testing.T) {
	withStoppedNodes(t, 7, standalone, func(a *nodetest.App) {
		first, others, spares := a.Nodes[0], a.Nodes[1:5], a.Nodes[5:]
		joinVia(first, a.Nodes[1:]...)
		startTogether(first)
		startTogether(others...)
		awaitVoters(a, first, 5)
		w := &witness{strictClient: connectStrictly(a)}
		for _, n := range slices.Backward(others) {
			w.stop(n)
			w.attachMore()
		}
		if n := voters(first); n != 1 {
			a.T.Errorf("%d nodes have a vote", n)
		}
		for i, n := range spares { // two nodes return at new addresses
			n.Disk, n.Files, n.Config.Node.DataDir = others[i].Disk, others[i].Files, others[i].Config.Node.DataDir
			startTogether(n)
		}
		awaitVoters(a, first, 3)
		w.attachMore()
		if events := stateEvents(a); len(events) != w.attached {
			a.T.Errorf("%d events, want %d", len(events), w.attached)
		}
	})
}

// TestEphemeralDisks replaces each node of three by a new one with an empty disk, as soon as the one before is ready. Nothing is
// lost: no event, no message, no service.
func TestEphemeralDisks(t *testing.T) {
	withStoppedNodes(t, 6, standalone, func(a *nodetest.App) {
		nodes, replacements := slices.Clone(a.Nodes[:3]), a.Nodes[3:]
		joinVia(nodes[0], nodes[1:]...)
		startTogether(nodes[0])
		startTogether(nodes[1:]...)
		const channels = 12
		c := connectStrictly(a)
		for i := range channels {
			c.attach(fmt.Sprint("kept:", i))
			c.publish(fmt.Sprint("kept:", i), int64(i))
		}
		for i, old := range nodes {
			next := nodes[(i+1)%3]
			w := &witness{strictClient: connectStrictly(a.On(next.Index)), attached: 1000 * i}
			for ch := range channels {
				w.attach(fmt.Sprint("kept:", ch))
			}
			w.stop(old)
			nodes[i] = replacements[i]
			joinVia(next, nodes[i])
			nodes[i].Config.Node.BootstrapExpect = 3
			startTogether(nodes[i])
			if n := voters(nodes[i]); n != 3 {
				a.T.Errorf("replacement %d is ready while %d nodes have a vote", i, n)
			}
			w.attachMore()
		}
		last := a.On(nodes[2].Index)
		for i := range channels {
			var page []struct{ Data string }
			getJSON(last, fmt.Sprintf("/channels/kept:%d/messages", i), &page)
			if len(page) != 1 || page[0].Data != fmt.Sprint(i) {
				a.T.Errorf("kept:%d has %+v", i, page)
			}
		}
		for _, e := range stateEvents(last) {
			if strings.HasPrefix(e.Channel, "kept:") && e.Type != "occupied" {
				a.T.Errorf("event %+v", e)
			}
		}
	})
}
