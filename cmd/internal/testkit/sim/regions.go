package sim

import (
	"fmt"
	"slices"
	"time"

	"innkeeper/cluster"
	"innkeeper/cmd/node/config"
)

// The network between regions: a round trip takes 150 to 160 ms, and some TCP segments have to be retransmitted.
const (
	regionDelay  = 75 * time.Millisecond
	regionJitter = 5 * time.Millisecond
	regionLoss   = 0.001
)

// preferredRegion is that of node 0.
const preferredRegion = "region-1"

// region returns the name of the node's region, or "" if the cluster has none.
func (n *Node) region() string {
	if n.sim.Options.Regions == 0 {
		return ""
	}
	regions := n.sim.Options.Regions
	if n.isGateway() {
		regions += n.sim.Options.EdgeRegions
	}
	return fmt.Sprint("region-", 1+n.Index%regions)
}

// locate sets the node's failure domains and the goals of the cluster.
func (n *Node) locate(cfg *config.Config) {
	cfg.Node.Zone, cfg.Node.Region = n.zone(), n.region()
	if n.region() != "" {
		cfg.Cluster.Survive, cfg.Cluster.PreferredRegion = "region", preferredRegion
	}
}

// resetDelay gives the connection between two nodes its normal latency.
func (s *Sim) resetDelay(a, b *Node) {
	if a.region() == b.region() {
		s.Net.Delay(a.IP, b.IP, wireDelay, wireJitter)
		return
	}
	s.Net.Delay(a.IP, b.IP, regionDelay, regionJitter)
	s.Net.LoseSegments(a.IP, b.IP, regionLoss)
}

// shouldOwn reports whether a node of a healthy cluster owns partitions.
func (n *Node) shouldOwn() bool { return n.region() == "" || n.region() == preferredRegion }

// StayCalm waits until the lead is in the preferred region, and then requires that it stays there under load for a span, that no node is
// declared dead and that no client is disconnected. Options.Persist must be set.
func (s *Sim) StayCalm(span time.Duration) {
	var before cluster.Status
	if !s.awaitHealthy() || !await(recoverWait, time.Second, func() bool {
		before, _ = s.Status()
		leader := s.byID(before.Leader)
		return leader != nil && leader.shouldOwn() && s.health() == nil
	}) {
		s.fail("the leader is not in the preferred region")
		return
	}
	end := s.writers.BeginFault("no node", "none", rerouteLimit)
	time.Sleep(span)
	end()
	after, _ := s.Status()
	sameBoot := func(a, b cluster.MemberStatus) bool { return a.Boot == b.Boot && a.State == b.State }
	if after.Term != before.Term || !slices.EqualFunc(committed(after), committed(before), sameBoot) {
		s.violate("availability", "false failover: the term went from %d to %d, and the members from %+v to %+v", before.Term, after.Term, before.Members, after.Members)
	}
}

// committed returns the members of a status without the nodes that only gossip knows.
func committed(st cluster.Status) []cluster.MemberStatus {
	return slices.DeleteFunc(slices.Clone(st.Members), func(m cluster.MemberStatus) bool { return m.State == "joining" })
}
