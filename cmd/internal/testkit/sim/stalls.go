package sim

import (
	"slices"
	"strings"
	"time"

	"innkeeper/cluster"
	"innkeeper/cluster/stall"
)

// Stall stops the node for Delay and lets it run for a quarter of that, repeatedly, as a CPU quota or swapping does.
const Stall NodeFault = "stall"

const (
	// handoverLimit is after how many stalls the node must have handed over its work: three to detect them, and two for the takeover.
	handoverLimit = 5
	// promptLimit is how long a publish through another node may take after that.
	promptLimit = 250 * time.Millisecond
)

// stall stops nodes for d. Their goroutines keep running in a simulation, so their stall watches are told afterwards.
func (s *Sim) stall(d time.Duration, nodes ...*Node) {
	for _, n := range nodes {
		n.begin(Silent)
		s.Net.Pause(n.IP)
	}
	time.Sleep(d)
	for _, n := range nodes {
		s.Net.Resume(n.IP)
		n.over(Silent)
		n.cpu.Load().Record(stall.Stall{Lost: d, Cause: stall.Throttled})
	}
	time.Sleep(d / 4)
}

// stallRepeatedly requires the node to hand over its work and to report why. For f.For after that, it must delay no other node's publish.
func (s *Sim) stallRepeatedly(n *Node, f Fault) {
	for range handoverLimit {
		s.stall(f.Delay, n)
	}
	end := s.writers.BeginFault(n.name(), "stalls after the handover", promptLimit)
	for until := time.Now().Add(f.For); time.Now().Before(until); {
		s.stall(f.Delay, n)
	}
	end()
	for _, other := range s.Core() {
		m := other.memberStatus(n)
		if !m.Cordoned || m.Owned > 0 || !strings.Contains(m.Impairment, stall.Throttled.String()) {
			s.violate("G10", "node %d does not report that the stalling node %d has handed over its work: %+v", other.Index, n.Index, m)
		}
	}
	if why := n.whyNotReady(); !strings.Contains(why, "stalls repeatedly") {
		s.violate("G10", "the stalling node %d reports %q", n.Index, why)
	}
	s.note("node %d no longer stalls", n.Index)
}

// memberStatus is how this node sees the current boot of another.
func (n *Node) memberStatus(of *Node) cluster.MemberStatus {
	st, _ := n.Status()
	if i := slices.IndexFunc(st.Members, func(m cluster.MemberStatus) bool { return m.Node == of.ID() && m.State != "dead" }); i >= 0 {
		return st.Members[i]
	}
	return cluster.MemberStatus{}
}
