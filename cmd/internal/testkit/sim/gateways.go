package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"innkeeper/cluster"
)

// leaseTTL is how long a lease lasts.
const leaseTTL = 4 * time.Second

// isGateway reports whether the node has the gateway role. The gateway nodes follow the founders in the list of nodes.
func (n *Node) isGateway() bool { return n.sim.Options.isGateway(n.Index) }

func (o Options) isGateway(index int) bool { return index >= o.Nodes && index < o.Nodes+o.Gateways }

// Core returns the nodes that are not gateway nodes.
func (s *Sim) Core() []*Node { return slices.DeleteFunc(slices.Clone(s.Nodes()), (*Node).isGateway) }

// Gateways returns the gateway nodes.
func (s *Sim) Gateways() []*Node { return s.Nodes()[s.Options.Nodes:][:s.Options.Gateways] }

// aimAtGateway redirects half of the faults to a gateway node, whatever their number, and returns the other node of a pair. A gateway
// node talks only with core nodes and has no disk, so it crashes where a core node would have a disk fault.
func (o Options) aimAtGateway(rng *rand.Rand, f *Fault, peer int) int {
	if o.Gateways == 0 || rng.IntN(2) == 0 {
		return peer
	}
	peer, f.Node = f.Node, o.Nodes+rng.IntN(o.Gateways)
	if slices.Contains([]FaultKind{SlowDisk, BadDisk, FullDisk, Replace}, f.Kind) {
		f.Kind = KillNode
	}
	return peer
}

// mirrorWatch checks the mirrors of gateway nodes: a view never goes back, and is never older than the lease.
type mirrorWatch struct {
	committed []versionAt       // in order of time
	shown     map[string]uint64 // the latest version by boot
}

type versionAt struct {
	at      time.Time
	version uint64
}

// look takes the statuses of all running nodes at one instant.
func (w *mirrorWatch) look(s *Sim, said map[*Node]cluster.Status) {
	now, newest, due := time.Now(), uint64(0), uint64(0)
	for _, c := range w.committed {
		if now.Sub(c.at) >= leaseTTL {
			due = max(due, c.version)
		}
	}
	for n, st := range said {
		newest = max(newest, st.Version)
		if !n.isGateway() {
			continue
		}
		if st.LeaseMs > 0 && st.Version < due {
			s.violate("mirror", "node %d holds a lease with view %d, and view %d was committed more than %v ago", n.Index, st.Version, due, leaseTTL)
		}
		if st.Version < w.shown[st.Boot] {
			s.violate("mirror", "node %d went back from view %d to %d", n.Index, w.shown[st.Boot], st.Version)
		}
		w.shown[st.Boot] = st.Version
	}
	w.committed = append(w.committed, versionAt{now, newest})
}
