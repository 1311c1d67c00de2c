//go:build integration

package sim

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"innkeeper/cluster/memnet"
)

var oneWaySeeds = flag.Int("one-way-seeds", 2, "how many seeds TestGeneratedOneWayCuts runs")

func oneWayOptions() Options { return Options{Persist: true, Hasty: true, NoHooks: true, Channels: 12} }

func TestOneWayCuts(t *testing.T) {
	t.Parallel()
	for i, tc := range []struct {
		name  string
		fault Fault
	}{
		{"leader-drops", Fault{Leader: true, Firewall: Firewall{Rule: memnet.DropSent}}},
		{"leader-rejects", Fault{Leader: true, Firewall: Firewall{Rule: memnet.RejectSent}}},
		{"leader-cannot-reply", Fault{Leader: true, Firewall: Firewall{Rule: memnet.DropReplies}}},
		{"follower-rejects", Fault{Follower: true, Firewall: Firewall{Rule: memnet.RejectSent}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if brief() && i > 0 {
				t.Skip("not part of the short run")
			}
			f := tc.fault
			f.Name, f.For, f.Firewall.Ports = OneWayCut, majorityLimit+time.Second, bothPorts
			scenario(t, uint64(max(*oneSeed, 0))+uint64(i), oneWayOptions(), func(s *Sim) (*History, []Violation) { return s.TalkThrough(f) })
		})
	}
}

// Each seed draws a cluster and two cuts. The flag -first selects the first seed.
func TestGeneratedOneWayCuts(t *testing.T) {
	if brief() {
		t.Skip("not part of the short run")
	}
	t.Parallel()
	for i := range *oneWaySeeds {
		seed := uint64(*first) + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng, o := random(seed, 1), oneWayOptions()
			o.Nodes, o.Gateways = []int{3, 3, 3, 4, 5}[rng.IntN(5)], rng.IntN(4)/3
			var faults []Fault
			for range 2 {
				f := drawNodeFault(rng, OneWayCut)
				f.Node, f.Leader, f.Delay = rng.IntN(o.Nodes), rng.IntN(2) == 0, time.Duration(rng.Int64N(int64(time.Second)))
				faults = append(faults, f)
			}
			t.Logf("%d nodes and %d gateway nodes\n%v", o.Nodes, o.Gateways, Schedule(faults))
			scenario(t, seed, o, func(s *Sim) (*History, []Violation) { return s.TalkThrough(faults...) })
		})
	}
}

// If the owner and the replica of a partition are both cut off but running, the others must wait for them.
func TestLastCopiesAreSpared(t *testing.T) {
	t.Parallel()
	o := oneWayOptions()
	o.Nodes = 5
	scenario(t, uint64(max(*oneSeed, 0)), o, func(s *Sim) (*History, []Violation) {
		return s.talkThrough(func(channels []string) {
			leader := s.Leader()
			for _, channel := range channels {
				pair := append(s.replicasOf(channel, 1), s.ownerOf(channel))
				if slices.Contains(pair, leader) {
					continue
				}
				for _, n := range pair {
					s.setFirewall(n, Firewall{Ports: bothPorts}, memnet.DropSent)
				}
				time.Sleep(majorityLimit)
				s.Net.HealAll()
				s.awaitHealthy()
				return
			}
			s.fail("the leader has a copy of every channel")
		})
	})
}

// A leader that loses its links immediately can still commit. It must not acknowledge a publish that only it has.
func TestCutOffOwnerKeepsItsReplica(t *testing.T) {
	t.Parallel()
	scenario(t, uint64(max(*oneSeed, 0)), oneWayOptions(), func(s *Sim) (*History, []Violation) {
		return s.talkThrough(func([]string) {
			leader, channel := s.Leader(), "room:owned"
			for i := 0; s.ownerOf(channel) != leader; i++ {
				channel = fmt.Sprint("room:owned-", i)
			}
			s.setFirewall(leader, Firewall{Ports: bothPorts}, memnet.DropSent)
			s.Net.ResetConnections(leader.IP)
			if s.publishByREST(httpClient(s.Net.Host(proberIP), false), leader, channel) == nil {
				s.violate("G7", "node %d has acknowledged a publish that no other node has", leader.Index)
			}
			time.Sleep(majorityLimit - probeWait)
			s.checkAvailable(s.allBut(leader), "during a one-way cut")
			s.Net.HealAll()
			s.awaitHealthy()
		})
	})
}
