//go:build integration

package sim

import (
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"
)

// edgeRegion has no core node if Options.Regions is 3 and Options.EdgeRegions is 1.
const edgeRegion = "region-4"

// broadcast is one channel with a publisher on its owner.
type broadcast struct {
	*Sim
	owner     *Node
	publisher *Client
}

const broadcastChannel = "room:broadcast"

// broadcastScenario runs f on a cluster in three regions, and requires that no subscriber misses a message or is told of a gap.
func broadcastScenario(t *testing.T, o Options, f func(b broadcast)) {
	t.Helper()
	o.Regions, o.Hasty, o.NoHooks = 3, true, true
	scenario(t, 2, o, func(s *Sim) (*History, []Violation) {
		s.rec.record(func(h *History) { h.Gentle = true })
		for _, from := range s.Nodes() {
			for _, to := range s.Nodes() {
				s.Net.LoseSegments(from.IP, to.IP, 0) // retransmissions would blur the counts and the delays
			}
		}
		// A core node that fails as the forwarder must not be the leader as well.
		calm := func() bool {
			leader := s.Leader()
			return s.Even() && leader != nil && (o.Gateways > 0 || leader.shouldOwn())
		}
		if !s.Ready() || !await(3*readyWait, 250*time.Millisecond, calm) {
			s.diagnose("")
			s.fail("the new cluster does not get ready")
			return s.rec.History(), s.Failures()
		}
		b := broadcast{s, s.ownerOf(broadcastChannel), s.AddClient()}
		b.publisher.Connect(b.owner.Index)
		b.publisher.Attach(broadcastChannel, Publish)
		s.begin()
		f(b)
		h, found := s.Finish()
		return h, append(found, CheckNoGap(h)...)
	})
}

func (s *Sim) inRegion(region string) []*Node {
	return slices.DeleteFunc(slices.Clone(s.Nodes()), func(n *Node) bool { return n.region() != region })
}

func (s *Sim) metric(n *Node, name string) int {
	_, text := s.send("GET", n, adminPort, "/metrics", "", "")
	match := regexp.MustCompile(`(?m)^innkeeper_` + name + ` (\d+)$`).FindStringSubmatch(text)
	if match == nil {
		s.fail("node %d has no metric %s", n.Index, name)
		return -1
	}
	value, _ := strconv.Atoi(match[1]) // it consists of digits
	return value
}

// subscribe adds a subscriber to each node, and waits until the owner reaches all nodes through forwarders.
func (b broadcast) subscribe(nodes []*Node) map[*Node]*Client {
	clients := map[*Node]*Client{}
	for _, n := range nodes {
		clients[n] = b.holders([]string{broadcastChannel}, n.Index)[0]
	}
	await(settleWait, 100*time.Millisecond, b.settled)
	b.awaitForwarding()
	return clients
}

// awaitForwarding takes several readings, because a node that has just joined is not counted yet.
func (b broadcast) awaitForwarding() {
	streak := 0
	if !await(time.Minute, 500*time.Millisecond, func() bool {
		if streak++; b.metric(b.owner, "region_direct_nodes") != 0 {
			streak = 0
		}
		return streak == 4
	}) {
		b.violate("multicast", "some nodes still get their own copies")
	}
}

// publish sends n messages evenly over a span, and waits until they can have arrived.
func (b broadcast) publish(n int, span time.Duration) {
	for range n {
		b.publisher.Publish(broadcastChannel)
		time.Sleep(span / time.Duration(n))
	}
	time.Sleep(time.Second)
}

// expectOneCopy publishes, and requires one copy of each message for each region with subscribers.
func (b broadcast) expectOneCopy(when string, n int, span time.Duration) {
	messages, copies := b.metric(b.owner, "region_messages_total"), b.metric(b.owner, "region_copies_total")
	b.publish(n, span)
	messages, copies = b.metric(b.owner, "region_messages_total")-messages, b.metric(b.owner, "region_copies_total")-copies
	if messages < n || copies != messages {
		b.violate("multicast", "%s: %d publishes made %d deliveries to regions, in %d copies", when, n, messages, copies)
	}
}

// crossed returns the bytes that have crossed the border of each region, in both directions.
func (s *Sim) crossed() map[string]int64 {
	bytes := map[string]int64{}
	for _, from := range s.Nodes() {
		for _, to := range s.Nodes() {
			if from.region() != to.region() {
				sent := s.Net.Sent(from.IP, to.IP)
				bytes[from.region()] += sent
				bytes[to.region()] += sent
			}
		}
	}
	return bytes
}

// TestOneCopyPerRegion measures the traffic between regions on the simulated network. Messages are as small as they can be, so any
// cost per gateway node would show.
func TestOneCopyPerRegion(t *testing.T) {
	t.Parallel()
	const messages, span = 1000, 3 * time.Second
	measure := func(gateways int) (perMessage map[string]int64) {
		perMessage = map[string]int64{}
		broadcastScenario(t, Options{Nodes: 3, EdgeRegions: 1, Gateways: 4 * gateways}, func(b broadcast) {
			b.subscribe(b.Gateways())
			start := b.crossed()
			b.publish(1, span)
			idle := b.crossed()
			b.expectOneCopy("without faults", messages+1, span)
			for region, end := range b.crossed() {
				perMessage[region] = (end - idle[region] - (idle[region] - start[region])) / messages
			}
		})
		t.Logf("%d gateway nodes per region: bytes per message across the border of each region: %v", gateways, perMessage)
		return perMessage
	}
	one, many := measure(1), measure(6)
	for _, region := range []string{preferredRegion, edgeRegion} {
		if one[region] <= 0 || many[region] > one[region]*3/2 {
			t.Errorf("%s: %d bytes per message with 6 gateway nodes per region, and %d with one", region, many[region], one[region])
		}
	}
}

// forwarderIn finds the node that passes the channel's messages on.
func (b broadcast) forwarderIn(nodes []*Node) *Node {
	before := map[*Node]int{}
	for _, n := range nodes {
		before[n] = b.metric(n, "region_forwarded_total")
	}
	b.expectOneCopy("between faults", 5, 100*time.Millisecond)
	for _, n := range nodes {
		if b.metric(n, "region_forwarded_total") > before[n] {
			return n
		}
	}
	b.violate("multicast", "no node forwards messages")
	return nodes[0]
}

// expectTimely requires that a client has stayed attached, and has received every message since an instant within a limit. It
// returns the longest delay.
func (b broadcast) expectTimely(when string, c *Client, since time.Time, limit time.Duration) (worst time.Duration) {
	h := b.rec.History()
	arrived := map[int]time.Time{}
	for _, l := range h.Listenings {
		if l.Client == c.ID && l.Resumes == 0 {
			for _, x := range l.Heard {
				arrived[x.Number] = x.At
			}
		}
	}
	for _, m := range h.Messages {
		if m.Asked.Before(since) || m.Acked.IsZero() {
			continue
		}
		at, ok := arrived[m.Number]
		if worst = max(worst, at.Sub(m.Acked)); !ok || worst > limit {
			b.violate("multicast", "%s: client %d did not receive message %d within %v of its acknowledgment", when, c.ID, m.Number, limit)
			break
		}
	}
	return worst
}

// TestForwarderFaults breaks the forwarder while messages flow. Subscribers on the other nodes of its region must stay connected and
// miss nothing, and the owner must return to one copy.
func TestForwarderFaults(t *testing.T) {
	t.Parallel()
	const lasts = 6 * time.Second
	cutFrom := func(b broadcast, victim *Node, others ...*Node) {
		recut := func(by int) {
			for _, n := range others {
				if n != victim {
					b.recut(victim, n, false, by)
				}
			}
		}
		recut(1)
		time.Sleep(lasts)
		recut(-1)
	}
	faults := []struct {
		name  string
		apply func(b broadcast, victim *Node)
	}{
		{"crash", func(b broadcast, n *Node) { b.down(n, Fault{For: time.Second}) }},
		{"freeze", func(b broadcast, n *Node) { b.hurt(Fault{Kind: Pause, Node: n.Index, For: lasts}) }},
		{"drain", func(b broadcast, n *Node) { b.hurt(Fault{Kind: StopNode, Node: n.Index, For: time.Second}) }},
		{"cut from its region", func(b broadcast, n *Node) { cutFrom(b, n, b.inRegion(n.region())...) }},
		{"cut from the owner", func(b broadcast, n *Node) { cutFrom(b, n, b.owner) }},
		{"cut off", func(b broadcast, n *Node) { b.cutOff(n, lasts) }},
	}
	for _, c := range []struct {
		forwarder, region string
		Options
	}{
		{"gateway", edgeRegion, Options{Nodes: 3, EdgeRegions: 1, Gateways: 9}},
		{"core", "region-2", Options{Nodes: 8}},
	} {
		t.Run(c.forwarder, func(t *testing.T) {
			if brief() && c.forwarder == "core" {
				t.Skip("not part of the short run")
			}
			faults := faults
			if brief() || c.forwarder == "core" {
				faults = faults[:2]
			}
			broadcastScenario(t, c.Options, func(b broadcast) {
				nodes := b.inRegion(c.region)
				for _, f := range faults {
					clients, victim, began := b.subscribe(nodes), b.forwarderIn(nodes), time.Now()
					over := make(chan struct{})
					go func() {
						defer close(over)
						time.Sleep(500 * time.Millisecond)
						f.apply(b, victim)
					}()
					for !pause(over, 50*time.Millisecond) {
						b.publisher.Publish(broadcastChannel)
					}
					await(settleWait, 100*time.Millisecond, b.publisher.Settled)
					time.Sleep(forwarderFailover)
					var worst time.Duration
					for n, client := range clients {
						if n != victim {
							worst = max(worst, b.expectTimely(f.name, client, began, forwarderFailover))
						}
					}
					t.Logf("%s: messages arrived at most %v after their acknowledgment", f.name, worst.Round(10*time.Millisecond))
					if len(b.Failures()) > 0 {
						return
					}
					// A link that returns from a relay starts a new session, which must not coincide with the next fault.
					await(healWait, 250*time.Millisecond, func() bool { return b.Even() && b.allLinksDirect() })
				}
				b.awaitForwarding()
				b.forwarderIn(nodes)
			})
		})
	}
}

// forwarderFailover is how long a failed forwarder may delay a message.
const forwarderFailover = 2 * time.Second
