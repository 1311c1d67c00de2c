package sim

import (
	"fmt"
	"slices"
	"time"

	"innkeeper/cluster"
)

// Shape is the form of a partial network partition. In each of them, every node still has a path to every other through core nodes.
type Shape string

// The shapes. The first four affect the connection between the node and its peer.
const (
	ShapeDrop    Shape = "drop"    // packets are dropped in both directions
	ShapeOneWay  Shape = "one-way" // packets from the node are dropped
	ShapeReject  Shape = "reject"  // a firewall answers with resets
	ShapeLossy   Shape = "lossy"   // a share of the packets is lost
	ShapeBridge  Shape = "bridge"  // the node reaches only its peer
	ShapeChain   Shape = "chain"   // the nodes form a line, in which each reaches only its neighbors
	ShapeDomains Shape = "domains" // the zone or region of the node does not reach that of its peer
)

// Shapes lists all of them.
var Shapes = []Shape{ShapeDrop, ShapeOneWay, ShapeReject, ShapeLossy, ShapeBridge, ShapeChain, ShapeDomains}

const (
	// chainMax is the length of the longest line that nodes can relay along. Further nodes share its last position.
	chainMax = 5
	// rerouteLimit is how long channels may be unavailable when the connection between two nodes is cut.
	rerouteLimit = 5 * time.Second
	// probeEvery is the pause between availability checks during a partial partition.
	probeEvery = 3 * time.Second
)

// repairTime is how long after the fault begins every node must be available again.
func (s Shape) repairTime() time.Duration {
	switch s {
	case ShapeDrop, ShapeOneWay, ShapeReject:
		return rerouteLimit
	}
	return 15 * time.Second
}

// cutPartially applies a partial partition, and requires all nodes to serve every channel while it lasts and after it has healed.
// A clean cut between two nodes must not disconnect any client either.
func (s *Sim) cutPartially(n *Node, f Fault) {
	nodes := s.Nodes()
	peers := s.peersFor(f.Shape, n)
	peer := peers[f.Peer%len(peers)]
	if f.Follower && peer == s.Leader() {
		peer = peers[(f.Peer+1)%len(peers)]
	}
	s.note("the peer is node %d (leader: %v)", peer.Index, peer == s.Leader())
	s.applyShape(f.Shape, n, peer, 1)
	if f.Shape.repairTime() == rerouteLimit {
		defer s.writers.BeginFault("the network", string(f.Shape), rerouteLimit)()
	}
	time.Sleep(f.Shape.repairTime())
	during := fmt.Sprintf("during a partial partition (%s)", f.Shape)
	// A lossy link is relayed only after it stalls, which can happen at any time, but only once.
	mayStall := f.Shape == ShapeLossy
	for end := time.Now().Add(f.For); time.Now().Before(end); time.Sleep(probeEvery) {
		if mayStall {
			if len(s.unavailable(nodes, during)) == 0 {
				continue
			}
			mayStall = false
			s.note("the lossy link has stalled")
			time.Sleep(f.Shape.repairTime())
		}
		s.checkAvailable(nodes, during)
	}
	s.applyShape(f.Shape, n, peer, -1)
	s.note("the partial partition is over")
	if !await(recoverWait, time.Second, s.allLinksDirect) {
		s.fail("some links are not direct %v after the partial partition", recoverWait)
	}
	s.checkAvailable(nodes, "after a partial partition")
}

// peersFor lists the nodes that can be the peer of n in a shape, beginning after n.
func (s *Sim) peersFor(shape Shape, n *Node) []*Node {
	nodes := s.Nodes()
	return slices.DeleteFunc(slices.Concat(nodes[n.Index+1:], nodes[:n.Index]), func(peer *Node) bool {
		// Gateway nodes neither relay nor link with each other.
		return peer.isGateway() && (n.isGateway() || shape == ShapeBridge) ||
			shape == ShapeDomains && n.domain() != "" && peer.domain() == n.domain()
	})
}

// applyShape adds a partial partition if by is 1, and removes it if by is -1.
func (s *Sim) applyShape(shape Shape, n, peer *Node, by int) {
	nodes := s.Nodes()
	switch shape {
	case ShapeDrop, ShapeOneWay:
		s.recut(n, peer, shape == ShapeOneWay, by)
	case ShapeReject:
		s.reject(n, peer, by)
	case ShapeLossy:
		segments, packets := badLoss, badLoss
		if by < 0 {
			segments, packets = 0, packetLoss
		}
		s.Net.LoseSegments(n.IP, peer.IP, segments)
		s.Net.DropPackets(n.IP, peer.IP, packets)
	case ShapeBridge:
		for _, other := range nodes {
			if other != n && other != peer {
				s.recut(n, other, false, by)
			}
		}
	case ShapeDomains:
		near, _ := s.domainOf(n)
		far, _ := s.domainOf(peer)
		for _, a := range near {
			for _, b := range far {
				s.recut(a, b, false, by)
			}
		}
	case ShapeChain:
		// The core nodes form the line. Each gateway node shares the position of one of them.
		core := s.Core()
		rank := func(x *Node) int {
			if x.isGateway() {
				return x.Index % len(core)
			}
			return slices.Index(core, x)
		}
		position := func(x *Node) int { return min((rank(x)+len(core)-rank(n))%len(core), chainMax-1) }
		for _, a := range nodes {
			for _, b := range nodes {
				if position(b)-position(a) > 1 {
					s.recut(a, b, false, by)
				}
			}
		}
	}
}

// allLinksDirect reports whether every node is linked with every live member without a relay.
func (s *Sim) allLinksDirect() bool {
	for _, n := range s.Nodes() {
		st, _ := n.Status()
		for _, m := range st.Members {
			linked := !n.isGateway() || !cluster.IsGateway(m.Node)
			if linked && m.State != "dead" && (m.Session == 0 || m.Via != "") {
				return false
			}
		}
	}
	return true
}
