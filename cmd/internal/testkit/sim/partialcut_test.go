//go:build integration

package sim

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestPartialPartitions(t *testing.T) {
	t.Parallel()
	for i, tc := range []struct {
		name  string
		nodes int
		fault Fault
	}{
		{"two followers", 3, Fault{Shape: ShapeDrop, Follower: true}},
		{"leader and follower", 3, Fault{Shape: ShapeDrop, Leader: true}},
		{"one way", 3, Fault{Shape: ShapeOneWay, Follower: true}},
		{"rejected", 3, Fault{Shape: ShapeReject, Leader: true}},
		{"lossy", 3, Fault{Shape: ShapeLossy, Follower: true}},
		{"leader reaches one node", 5, Fault{Shape: ShapeBridge, Leader: true}},
		{"chain", 5, Fault{Shape: ShapeChain}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if brief() && i != 1 {
				t.Skip("not part of the short run")
			}
			tc.fault.Name, tc.fault.For = PartialCut, 6*time.Second
			// Odd seeds use a cluster secret.
			scenario(t, uint64(i), Options{Nodes: tc.nodes, Persist: true, Hasty: true, NoHooks: true}, func(s *Sim) (*History, []Violation) {
				h, found := s.Withstand(tc.fault)
				t.Logf("longest outage %v", tallyOf(h, nil).LongestOutage)
				return h, found
			})
		})
	}
}

// Between regions, a path through several relays takes seconds to set up. A node that has lost its lease must still be able to rejoin.
func TestPartialPartitionsBetweenRegions(t *testing.T) {
	if brief() {
		t.Skip("not part of the short run")
	}
	t.Parallel()
	for _, shape := range []Shape{ShapeDomains, ShapeChain} {
		t.Run(string(shape), func(t *testing.T) {
			o := Options{Nodes: 6, Regions: 3, Gateways: 3, Persist: true, Hasty: true, NoHooks: true}
			scenario(t, 5, o, func(s *Sim) (*History, []Violation) {
				return s.Withstand(Fault{Name: PartialCut, Shape: shape, Node: 2, For: 3 * time.Second})
			})
		})
	}
}

// A relay between regions takes longer to set up than the rest of a lease, so a node that is cut off from the leader renews through
// its neighbors. A cut just before a renewal leaves the least time.
func TestCutFromTheLeaderBetweenRegions(t *testing.T) {
	t.Parallel()
	for _, peer := range []int{0, 3} { // a core node and a gateway node
		if brief() && peer > 0 {
			break
		}
		o := Options{Regions: 3, Gateways: 2, Persist: true, Hasty: true, NoHooks: true}
		scenario(t, uint64(max(*oneSeed, 1)), o, func(s *Sim) (*History, []Violation) {
			return s.Observe(func() {
				await(recoverWait, time.Second, func() bool { return s.Leader() == s.Nodes()[0] }) // the preferred region
				s.awaitHealthy()
				time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(1990 * time.Millisecond)))
				s.cutPartially(s.Leader(), Fault{Shape: ShapeDrop, Peer: peer, For: time.Second})
			})
		})
	}
}

// Without relaying, the availability check must find that ready nodes refuse publishes, until these nodes report that they are not ready.
func TestPartialPartitionWithoutRelay(t *testing.T) {
	t.Parallel()
	o := Options{Clients: -1, Persist: true, Hasty: true, NoHooks: true, NoRelay: true}
	_, found := inBubble(t, 2, o, func(s *Sim) (*History, []Violation) {
		return s.Withstand(Fault{Name: PartialCut, Shape: ShapeDrop, Follower: true, For: 20 * time.Second})
	})
	for _, want := range []string{"but a publish to partition", "cannot reach"} {
		if !slices.ContainsFunc(found, func(v Violation) bool { return v.Promise == "availability" && strings.Contains(v.What, want) }) {
			t.Errorf("no violation with %q in %v", want, found)
		}
	}
}

// Gateway nodes forward requests for the log to a core node, which they may reach only through a relay.
func TestGatewaysForwardThroughRelays(t *testing.T) {
	gatewayScenario(t, Options{Gateways: 4, Clients: -1}, func(s *Sim) bool {
		for _, gateway := range s.Gateways() {
			s.applyShape(ShapeBridge, gateway, s.Leader(), 1)
		}
		time.Sleep(ShapeBridge.repairTime())
		for _, gateway := range s.Gateways() {
			if status, text := s.send("GET", gateway, clientPort, "/occupied", Key, ""); status != 200 {
				s.fail("GET /occupied on node %d: %d %s", gateway.Index, status, text)
			}
		}
		return false
	})
}

// A new owner waits for every member, so a gateway node that cannot reach it has to leave.
func TestGatewayWithoutPathToAnOwnerLeaves(t *testing.T) {
	gatewayScenario(t, Options{Gateways: 1, Clients: -1, NoRelay: true}, func(s *Sim) bool {
		gateway, leader := s.Gateways()[0], s.Leader()
		owner, dying := s.Core()[(leader.Index+1)%3], s.Core()[(leader.Index+2)%3]
		s.cut(gateway, owner, false)
		dying.Kill(true)
		time.Sleep(20 * time.Second)
		s.checkAvailable([]*Node{leader, owner}, "while a gateway node is cut off from an owner")
		s.heal(gateway, owner, false)
		if !await(readyWait, 100*time.Millisecond, gateway.Ready) {
			s.fail("the gateway node has not rejoined: %s", gateway.whyNotReady())
		}
		return false
	})
}
