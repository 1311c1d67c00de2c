//go:build integration

package sim

import (
	"strings"
	"testing"
	"time"
)

// TestRegions runs six nodes in three regions, 150 ms apart. The cluster must stay calm, survive the loss of the preferred region, which has
// the leader and all owners, and move them back afterwards.
func TestRegions(t *testing.T) {
	t.Parallel()
	for i, loss := range Losses {
		t.Run(string(loss), func(t *testing.T) {
			if brief() && loss != LossPower {
				t.Skip("not part of the short run")
			}
			o := Options{Nodes: 6, Regions: 3, Persist: true, Hasty: true, NoHooks: true}
			scenario(t, uint64(i), o, func(s *Sim) (*History, []Violation) {
				h, found := s.Observe(func() {
					s.StayCalm(20 * time.Second)
					s.injectNodeFault(Fault{Name: LoseZone, Loss: loss, Leader: true, Delay: 100 * time.Millisecond})
					s.StayCalm(3 * time.Second)
				})
				for _, n := range h.Notes {
					if strings.Contains(n.Text, "after the loss") {
						t.Log(n.Text)
					}
				}
				return h, found
			})
		})
	}
}

// The new replicas are in sync, but have not copied the older stored messages yet. Those must be read from the previous layout's replicas.
func TestRegionIsLostAfterRepartition(t *testing.T) {
	t.Parallel()
	o := Options{Nodes: 6, Regions: 3, Persist: true, Hasty: true, NoHooks: true}
	scenario(t, 2, o, func(s *Sim) (*History, []Violation) {
		return s.Observe(func() {
			s.StayCalm(10 * time.Second)
			s.repartition(64)
			time.Sleep(2 * time.Second)
			s.injectNodeFault(Fault{Name: LoseZone, Loss: LossPower, Leader: true, Delay: 100 * time.Millisecond})
		})
	})
}
