//go:build integration

package sim

import (
	"testing"
	"time"
)

// TestZoneLossKeepsLiveMessages kills one zone after another while clients publish and resume. No client may be told of a gap.
func TestZoneLossKeepsLiveMessages(t *testing.T) {
	t.Parallel()
	o := Options{Nodes: 6, Zones: 3, Channels: 16, Partitions: 32, NoHooks: true}
	scenario(t, 2, o, func(s *Sim) (*History, []Violation) { return s.Continuity(3) })
}

// TestZoneLossKeepsStoredMessages loses the leader's zone in each way. With nine nodes, the voters have to be chosen by zone too.
func TestZoneLossKeepsStoredMessages(t *testing.T) {
	t.Parallel()
	for i, nodes := range []int{6, 9, 6} {
		f := Fault{Name: LoseZone, Loss: Losses[i], Leader: true, Delay: 2 * time.Millisecond}
		t.Run(string(f.Loss), func(t *testing.T) {
			if brief() && i > 0 {
				t.Skip("not part of the short run")
			}
			scenario(t, 2, Options{Nodes: nodes, Zones: 3, Persist: true, Hasty: true, NoHooks: true}, func(s *Sim) (*History, []Violation) {
				return s.Withstand(f)
			})
		})
	}
}
