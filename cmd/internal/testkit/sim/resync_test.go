//go:build integration

package sim

import (
	"fmt"
	"testing"
	"time"
)

func TestFaultsDuringResync(t *testing.T) {
	if brief() {
		t.Skip("not part of the short run")
	}
	t.Parallel()
	for i, name := range []NodeFault{ResyncHang, ResyncCrash, ResyncPowerLoss} {
		t.Run(string(name), func(t *testing.T) {
			seed := uint64(max(*oneSeed, 0)) + uint64(i)
			scenario(t, seed, Options{Persist: true, Hasty: true, NoHooks: true}, func(s *Sim) (*History, []Violation) {
				return s.Contain(Fault{Name: name, Node: int(seed % 3), Delay: time.Duration(seed%5) * 10 * time.Millisecond, For: 12 * time.Second})
			})
		})
	}
}

// The return from a relay must not cost a replica, so a disk that hangs at that moment is contained like any other.
func TestDiskHangsAsALinkLeavesItsRelay(t *testing.T) {
	if brief() {
		t.Skip("not part of the short run")
	}
	t.Parallel()
	for i, after := range []time.Duration{0, 3 * time.Millisecond} {
		t.Run(fmt.Sprint(after), func(t *testing.T) {
			scenario(t, uint64(max(*oneSeed, 0))+uint64(i), Options{Persist: true, Hasty: true, NoHooks: true}, func(s *Sim) (*History, []Violation) {
				return s.Observe(func() {
					a, b := s.Nodes()[(s.Leader().Index+1)%3], s.Nodes()[(s.Leader().Index+2)%3]
					s.cut(a, b, false)
					time.Sleep(2 * rerouteLimit)
					s.heal(a, b, false)
					s.awaitHealthy()
					if a.memberStatus(b).Via == "" || !await(recoverWait, time.Millisecond, func() bool { return a.memberStatus(b).Via == "" }) {
						s.fail("the link did not go through a relay and back")
					}
					time.Sleep(after)
					defer s.writers.BeginFault(a.name(), string(DiskHang), DiskHang.resumeLimit())()
					s.injectOnOneNode(a, Fault{Name: DiskHang, For: 14 * time.Second})
					s.awaitRecovery(a)
				})
			})
		})
	}
}
