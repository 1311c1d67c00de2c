//go:build integration

package sim

import (
	"testing"
	"time"
)

func TestStallingNodeHandsOver(t *testing.T) {
	t.Parallel()
	for i, f := range []Fault{{Follower: true}, {Leader: true}} {
		if brief() && i > 0 {
			break
		}
		f.Name, f.Delay, f.For = Stall, 2*time.Second, 8*time.Second
		scenario(t, uint64(max(*oneSeed, 0))+uint64(i), Options{Persist: true, Hasty: true, NoHooks: true}, func(s *Sim) (*History, []Violation) {
			return s.Withstand(f) // this includes the node's return to its share of the partitions
		})
	}
}

// If most nodes stall, the cause is load, and a handover would only add to it.
func TestStallingMajorityKeepsItsWork(t *testing.T) {
	if brief() {
		t.Skip("not part of the short run")
	}
	t.Parallel()
	scenario(t, 2, Options{Persist: true, NoHooks: true}, func(s *Sim) (*History, []Violation) {
		return s.Observe(func() {
			for range 12 {
				s.stall(600*time.Millisecond, s.Nodes()[:2]...)
				for _, n := range s.Nodes() {
					if m := n.memberStatus(n); m.Cordoned || m.Owned == 0 {
						s.violate("G10", "node %d has handed over its work: %+v", n.Index, m)
					}
				}
			}
			if m := s.Nodes()[2].memberStatus(s.Nodes()[0]); m.Impairment == "" {
				s.fail("the stalls are not reported: %+v", m)
			}
		})
	})
}
