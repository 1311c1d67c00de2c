package sim

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"innkeeper/cluster/topology"
)

const (
	// spreadWait is how long a healthy cluster may take to spread its voters and replicas across failure domains.
	spreadWait = 20 * time.Second
	// domainFailover is how soon the remaining nodes must serve every channel after a failure domain is lost.
	domainFailover = 10 * time.Second
)

// zone returns the name of the node's zone, or "" if the cluster has none.
func (n *Node) zone() string {
	o := n.sim.Options
	if o.Zones == 0 && o.Regions == 0 {
		return ""
	}
	return fmt.Sprintf("zone-%c", 'a'+n.Index/max(o.Regions, 1)%max(o.Zones, 1))
}

// domain returns the name of the failure domain that the cluster must be able to lose together with this node.
func (n *Node) domain() string { return cmp.Or(n.region(), n.zone()) }

// domainOf returns the nodes in the failure domain of n, including n, and all others.
func (s *Sim) domainOf(n *Node) (inside, outside []*Node) {
	for _, other := range s.Nodes() {
		if other == n || n.domain() != "" && other.domain() == n.domain() {
			inside = append(inside, other)
		} else {
			outside = append(outside, other)
		}
	}
	return inside, outside
}

// awaitSpread waits until the cluster reports that it would survive the loss of any failure domain.
func (s *Sim) awaitSpread() {
	var outlooks []topology.Outlook
	if !await(spreadWait, 250*time.Millisecond, func() bool {
		st, _ := s.Status()
		if outlooks = st.Zones; s.Options.Regions > 0 {
			outlooks = st.Regions
		}
		return len(outlooks) == cmp.Or(s.Options.Regions, s.Options.Zones) && !slices.ContainsFunc(outlooks, func(o topology.Outlook) bool { return !o.Survives })
	}) {
		s.violate("zones", "the healthy cluster would not survive the loss of every failure domain: %+v", outlooks)
	}
}

// loseDomain takes down all nodes in the failure domain of n at the same instant. The others must serve every channel, with its
// complete history, while those nodes are down.
func (s *Sim) loseDomain(n *Node, f Fault) {
	s.awaitSpread()
	inside, outside := s.domainOf(n)
	s.writers.Burst()
	time.Sleep(f.Delay)
	var restore func()
	switch f.Loss {
	case LossPartition:
		restore = s.separate(inside, outside)
	case LossCrash, LossPower:
		restore = s.crash(inside, f.Loss == LossPower)
	}
	lost := time.Now()
	await(domainFailover, 100*time.Millisecond, func() bool { return s.writers.Accepting(lost) })
	s.note("all channels accept publishes %v after the loss", time.Since(lost))
	time.Sleep(time.Until(lost.Add(domainFailover)))
	s.checkAvailable(outside, "without "+n.domain())
	s.readHistory("without " + n.domain())
	time.Sleep(f.For)
	restore()
	for _, lost := range inside {
		s.awaitRecovery(lost)
	}
}

// Loss is the way in which a failure domain is lost.
type Loss string

// The ways to lose a failure domain.
const (
	LossCrash     Loss = "crash"     // the processes die, and their machines refuse connections
	LossPower     Loss = "power"     // the machines go silent
	LossPartition Loss = "partition" // the nodes keep running, and reach each other and their clients
)

// Losses lists all of them.
var Losses = []Loss{LossCrash, LossPower, LossPartition}

// crash kills nodes at the same instant, and returns the function that starts them again.
func (s *Sim) crash(nodes []*Node, silently bool) (restore func()) {
	var killing sync.WaitGroup
	for _, n := range nodes {
		s.note("node %d is killed (silently: %v)", n.Index, silently)
		if silently {
			n.begin(Silent)
			s.Net.Isolate(n.IP)
		}
		killing.Go(func() { n.Kill(true) })
	}
	killing.Wait()
	return func() {
		for _, n := range nodes {
			if silently {
				s.Net.Rejoin(n.IP)
				n.over(Silent)
			}
			s.up(n)
		}
	}
}

// separate cuts a minority of nodes off from the rest, and returns the function that heals the cuts.
func (s *Sim) separate(minority, rest []*Node) (heal func()) {
	for _, n := range minority {
		s.note("node %d is cut off from the other failure domains", n.Index)
		n.begin(CutOff)
		for _, other := range rest {
			s.cut(n, other, false)
		}
	}
	return func() {
		for _, n := range minority {
			n.over(CutOff)
			for _, other := range rest {
				s.heal(n, other, false)
			}
			s.note("node %d reaches the others again", n.Index)
		}
	}
}
