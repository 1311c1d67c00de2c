package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"innkeeper/cluster/memnet"
	"innkeeper/cmd/internal/client"
)

// OneWayCut puts a Firewall between the node and all others. No process fails, so at worst it is the failure of one node.
const OneWayCut NodeFault = "one-way-cut"

// majorityLimit is how long after the start of a one-way cut the other nodes must serve every channel again. A link times out after
// 5 s, and a lease 4.5 s later. Before that, a leader may need as long to notice that it is the one that is cut off.
const majorityLimit = 20 * time.Second

// Firewall is a wrong rule that affects connections by their port and by the node that opened them.
type Firewall struct {
	Outbound bool // it matches the connections that the node opens, instead of those that it accepts
	Rule     memnet.Rule
	Ports    []uint16
}

func (w Firewall) String() string {
	if w.Outbound {
		return fmt.Sprintf("outbound %s, ports %v", w.Rule, w.Ports)
	}
	return fmt.Sprintf("inbound %s, ports %v", w.Rule, w.Ports)
}

var (
	firewallRules = []memnet.Rule{memnet.DropSent, memnet.DropReplies, memnet.RejectSent, memnet.DropNew}
	bothPorts     = []uint16{clusterPort, gossipPort}
)

func drawFirewall(rng *rand.Rand) Firewall {
	ports := [][]uint16{bothPorts, bothPorts, {clusterPort}, {clusterPort}, {gossipPort}}
	return Firewall{Outbound: rng.IntN(2) == 0, Rule: firewallRules[rng.IntN(len(firewallRules))], Ports: ports[rng.IntN(len(ports))]}
}

// setFirewall applies a rule to the connections that w matches.
func (s *Sim) setFirewall(n *Node, w Firewall, rule memnet.Rule) {
	for _, other := range s.allBut(n) {
		client, server := other, n
		if w.Outbound {
			client, server = n, other
		}
		for _, port := range w.Ports {
			s.Net.Firewall(client.IP, server.IP, port, rule)
		}
	}
}

func (s *Sim) allBut(n *Node) []*Node {
	return slices.DeleteFunc(slices.Clone(s.Nodes()), func(o *Node) bool { return o == n })
}

// cutOneWay requires the other nodes to serve again while the cut lasts, and none of them to be declared dead.
func (s *Sim) cutOneWay(n *Node, f Fault) {
	others := s.allBut(n)
	boots := map[*Node]string{}
	for _, other := range others {
		boots[other] = other.memberStatus(other).Boot
	}
	s.setFirewall(n, f.Firewall, f.Firewall.Rule)
	time.Sleep(min(f.For, majorityLimit))
	for end := time.Now().Add(f.For - majorityLimit); time.Now().Before(end); time.Sleep(probeEvery) {
		s.checkAvailable(others, "during a one-way cut")
	}
	s.setFirewall(n, f.Firewall, memnet.Accept)
	s.note("the one-way cut is over")
	s.awaitHealthy()
	for _, other := range others {
		if !other.isGateway() && other.memberStatus(other).Boot != boots[other] {
			s.violate("G10", "node %d was declared dead because of a one-way cut of node %d", other.Index, n.Index)
		}
	}
}

// TalkThrough applies node faults while clients on every node publish to channels that are only in memory. Every acknowledged message
// must be in its channel's history after each fault, and no channel may be vacated, because each has a subscriber on every node.
// Options.Clients must be negative, and Options.Persist must be set.
func (s *Sim) TalkThrough(faults ...Fault) (*History, []Violation) {
	var scripts []func([]string)
	for _, f := range faults {
		scripts = append(scripts, func([]string) {
			time.Sleep(f.Delay)
			s.injectNodeFault(f)
		})
	}
	return s.talkThrough(scripts...)
}

// talkThrough is TalkThrough for scripts, which receive the names of the channels.
func (s *Sim) talkThrough(scripts ...func(channels []string)) (*History, []Violation) {
	s.rec.record(func(h *History) { h.Gentle = true })
	if !s.Ready() {
		s.fail("the new cluster does not get ready")
	}
	var channels []string
	for i := range s.Options.Channels {
		channels = append(channels, fmt.Sprintf("room:talk-%d", i))
	}
	var clients []*Client
	for _, n := range s.Nodes() {
		c := s.AddClient()
		c.Connect(n.Index)
		for _, channel := range channels {
			c.Attach(channel, 0)
		}
		clients = append(clients, c)
	}
	s.begin()
	s.underWriters(func() {
		for _, script := range scripts {
			began := time.Now()
			s.talkDuring(clients, channels, func() {
				s.awaitHealthy()
				time.Sleep(4 * time.Second) // so that every channel has messages
				script(channels)
			})
			s.checkHistories(channels, began)
		}
	})
	h, found := s.Finish()
	h.Containment = s.writers.Observed()
	return h, append(found, h.Containment.Check()...)
}

// talkDuring lets each client publish to the channels in turn while script runs.
func (s *Sim) talkDuring(clients []*Client, channels []string, script func()) {
	talking, stop := context.WithCancel(s.ctx)
	var talkers sync.WaitGroup
	defer talkers.Wait()
	defer stop()
	for _, c := range clients {
		rng := s.random(uint64(c.ID) + 5000)
		talkers.Go(func() {
			for i := rng.IntN(len(channels)); !pause(talking.Done(), between(rng, 50*time.Millisecond, 400*time.Millisecond)); i++ {
				c.Publish(channels[i%len(channels)])
			}
		})
	}
	script()
}

// checkHistories requires every message that was published since an instant, and acknowledged, to be in its channel's history.
func (s *Sim) checkHistories(channels []string, since time.Time) {
	messages := s.rec.History().Messages
	endpoint := client.Endpoint{HTTP: s.Reader.web, Key: Key}
	for _, channel := range channels {
		var page []struct{ Data string }
		if _, err := endpoint.Call(s.ctx, "GET", s.Addresses()[0], "/channels/"+channel+"/messages?limit=1000", &page); err != nil {
			s.fail("the history of %s cannot be read: %v", channel, err)
			continue
		}
		kept := map[string]bool{}
		for _, m := range page {
			kept[m.Data] = true
		}
		var lost []string
		for _, m := range messages {
			text := data(m.Client, m.Number)
			if m.Channel == channel && m.Asked.After(since) && !m.Acked.IsZero() && !kept[text] {
				lost = append(lost, text)
			}
		}
		if len(lost) > 0 {
			s.violate("G7", "the history of %s lacks %d acknowledged messages, such as %s", channel, len(lost), lost[0])
		}
	}
}
