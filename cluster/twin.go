package cluster

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"innkeeper/cluster/link"
)

// A copy of a data directory has the node id of the one that it was copied from. Two processes that run on both would each
// take themselves for that node, and in a cluster of one each would lead a cluster of its own. So a node that hears of
// another boot of itself, at another address, asks there, and asks for no lease before it has. Only a process that lives
// can answer; what is left in gossip or in the log of a boot that is over cannot.
//
// Who is a member goes on. Of two that are none yet the one yields whose boot id is the greater, which is the later one
// where ids sort by time. Both sides come to the same conclusion: a node that is asked refuses, and then an asker that is
// no member yields; or it yields itself. Two members, which had no way to hear of each other before, both go on, and say so.

// twinEvery is how often a member asks, which does not yield: it only tells people.
const twinEvery = 10 * time.Second

// TwinError ends a boot whose node id is taken by another process.
type TwinError struct {
	Addr string // where the other's links are reached
	Boot string // of the other
}

func (e *TwinError) Error() string {
	return fmt.Sprintf("the node id is in use by another live process, at %s: two processes run on copies of one data directory; "+
		"remove the copy; a new node needs an empty directory", e.Addr)
}

// twinDetector finds other processes that run under this node's ID.
type twinDetector struct {
	*env
	self      *localMember
	directory directory

	mu      sync.Mutex
	asking  bool
	asked   time.Duration   // boottime
	cleared map[string]bool // addresses at which no such process answered
	logged  string          // the boot of the twin that was logged last
	yielded bool
}

// addrs lists the addresses where other boots of this node were seen.
func (t *twinDetector) addrs() []string {
	var addrs []string
	for _, n := range t.directory.Nodes() {
		if n.Node == t.me.Node && n.Boot != t.me.Boot {
			addrs = append(addrs, n.Addr)
		}
	}
	// A copy has the log as well. It shows members only when there is a leader, its servers at once.
	if m, ok := t.cfg.Log.View().Member(t.me.Node); ok && m.Boot != t.me.Boot {
		addrs = append(addrs, m.Cluster)
	}
	if !t.self.admitted() {
		for _, s := range t.cfg.Log.Servers() {
			if s.ID == t.me.Node {
				addrs = append(addrs, s.Addr)
			}
		}
	}
	// Where this boot lives, no other does.
	return slices.DeleteFunc(addrs, func(a string) bool { return a == "" || a == t.cfg.ClusterAdvertise })
}

// pending reports whether an address must still be probed before this node may ask for a lease.
func (t *twinDetector) pending() bool {
	if t.self.admitted() {
		return false
	}
	addrs := t.addrs()
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(addrs, func(a string) bool { return !t.cleared[a] })
}

// probe probes the addresses of other boots in the background, if that is due.
func (t *twinDetector) probe() {
	addrs := t.addrs()
	if len(addrs) == 0 {
		return
	}
	now := t.cfg.Boottime()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.asking || t.self.admitted() && now-t.asked < twinEvery {
		return
	}
	t.asking, t.asked = true, now
	t.tasks.Go(func() {
		for _, addr := range addrs {
			t.probeAddr(addr)
			t.mu.Lock()
			t.cleared[addr] = !t.yielded
			t.mu.Unlock()
		}
		t.mu.Lock()
		t.asking = false
		t.mu.Unlock()
		t.wake.renewer.Raise()
	})
}

// probeAddr asks whether another process lives at an address under this node's id, and yields to one that refuses it.
func (t *twinDetector) probeAddr(addr string) {
	switch twin, yielded := t.links.AskTwin(t.ctx, addr); {
	case twin == nil:
	case t.self.admitted():
		t.logTwin(*twin)
	case !yielded:
		t.yield(*twin)
	}
}

// meet answers another process under this node's id that asks.
func (t *twinDetector) meet(h link.Twin) (yielded bool) {
	if !t.self.admitted() && h.Boot < t.me.Boot {
		t.yield(h)
		return true
	}
	t.logTwin(h)
	return false
}

// logTwin logs, once, a process that this one does not yield to.
func (t *twinDetector) logTwin(h link.Twin) {
	t.mu.Lock()
	first := t.logged != h.Boot
	t.logged = h.Boot
	t.mu.Unlock()
	if first {
		t.log.Error("duplicate node id: another process runs on a copy of this data directory; stop it",
			"address", h.Addr, "boot", h.Boot)
	}
}

// yield ends this boot's part in the cluster for another process under its id.
func (t *twinDetector) yield(h link.Twin) {
	t.mu.Lock()
	again := t.yielded
	t.yielded = true
	t.mu.Unlock()
	if again || t.self.stopping.Load() {
		return
	}
	err := &TwinError{Addr: h.Addr, Boot: h.Boot}
	t.log.Error("duplicate node id: this process stops", "reason", err)
	t.self.endLease()
	if t.cfg.OnTwin != nil {
		t.cfg.OnTwin(err)
	}
}
