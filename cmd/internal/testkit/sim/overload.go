package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/checker"
	"innkeeper/cmd/internal/testkit/overload"
	"innkeeper/cmd/node/config"
)

// The overload faults limit the links between all nodes to Bandwidth, and apply a load of another app for For. G12 promises that the load
// affects only that app.
const (
	PublishBurst   NodeFault = "burst"           // publishers offer five times the bandwidth; with Stopped, the node is killed at the end
	ReadStorm      NodeFault = "read-storm"      // readers ask for history
	SlowSubscriber NodeFault = "slow-subscriber" // only the links of the last gateway node are limited, and a subscriber there gets twice their bandwidth
)

// OverloadFaults need Options.Overload. Schedules include them only when they are named.
var OverloadFaults = []NodeFault{PublishBurst, ReadStorm, SlowSubscriber}

func (f NodeFault) overloads() bool { return slices.Contains(OverloadFaults, f) }

const (
	overloadIP = "10.5.0.1"
	// overloadLatency bounds the p99 latency of the quiet app in random schedules. Their links are slow, to save CPU, so the smallest
	// windows and pages take long.
	overloadLatency = 2500 * time.Millisecond
)

// overloadApps returns the apps of package overload, if the options ask for them.
func (o Options) overloadApps() (apps []config.App) {
	if !o.Overload {
		return nil
	}
	for _, app := range [][2]string{{overload.LoudApp, overload.LoudKey}, {overload.QuietApp, overload.QuietKey}} {
		apps = append(apps, config.App{ID: app[0], Keys: []config.Key{{Key: app[1], Capability: map[string][]string{"[*]*": {"*"}}}}})
	}
	return apps
}

// recordOverloadEvents notes which numbers of the event log belong to the apps of package overload.
func (s *Sim) recordOverloadEvents() {
	others := map[uint64]bool{}
	for _, app := range s.Options.overloadApps() {
		events, err := checker.FetchEvents(s.ctx, client.Endpoint{HTTP: s.Reader.web, Key: app.Keys[0].Key}, s.Addresses()[0], 0)
		if err != nil {
			s.fail("the events of app %s cannot be read: %v", app.ID, err)
		}
		for _, e := range events {
			others[e.Seq] = true
		}
	}
	s.rec.record(func(h *History) { h.OtherApps = others })
}

func drawOverload(rng *rand.Rand, f *Fault) {
	f.For = between(rng, 3*time.Second, 8*time.Second)
	f.Bandwidth, f.Stopped = 1_000_000*(2+rng.IntN(2)), f.Name == PublishBurst && rng.IntN(2) == 0
}

// limit sets the bandwidth between some nodes and all others, in bytes per second.
func (s *Sim) limit(nodes []*Node, bandwidth int) {
	for _, a := range nodes {
		for _, b := range s.Nodes() {
			if a != b {
				s.Net.Bandwidth(a.IP, b.IP, bandwidth)
			}
		}
	}
}

// Overload applies a load while the links of some nodes are limited, and checks G12. If victim is not nil, it is killed during the load,
// and restarted afterwards. It must not be node 0.
func (s *Sim) Overload(load overload.Load, limited []*Node, bandwidth int, victim *Node, limits overload.Limits) *overload.Report {
	s.limit(limited, bandwidth)
	defer s.limit(limited, 0)
	cfg := overload.Config{HTTP: httpClient(s.Net.Host(overloadIP), true), Load: load}
	defer cfg.HTTP.CloseIdleConnections()
	for _, n := range s.Nodes() {
		cfg.Nodes = append(cfg.Nodes, overload.Node{Client: fmt.Sprintf("%s:%d", n.IP, clientPort), Admin: fmt.Sprintf("%s:%d", n.IP, adminPort)})
	}
	if victim != nil {
		defer s.up(victim)
		cfg.Crash = func() {
			s.note("node %d is killed", victim.Index)
			victim.Kill(true)
		}
	}
	report, err := overload.Run(s.ctx, cfg)
	if err != nil {
		s.violate("G12", "%v", err)
		return nil
	}
	s.note("%v", report)
	for _, v := range report.Check(limits) {
		s.violate(v.Promise, "%s", v.What)
	}
	return report
}

// injectOverload applies one of OverloadFaults.
func (s *Sim) injectOverload(n *Node, f Fault) {
	load, limited := overload.Load{For: f.For, Through: []int{n.Index, (n.Index + 1) % len(s.Nodes())}, Size: 30_000}, s.Nodes()
	var victim *Node
	switch gateways := s.Gateways(); {
	case f.Name == ReadStorm:
		load.Readers = 40
	case f.Name == PublishBurst:
		load.Publishers, load.Rate = 12, 5*f.Bandwidth
		if f.Stopped {
			victim = s.Nodes()[max(1, n.Index)]
		}
	default:
		if limited = []*Node{n}; len(gateways) > 0 {
			limited = gateways[len(gateways)-1:]
		}
		load.Through, load.Subscribers = []int{(limited[0].Index + 1) % s.Options.Nodes}, []int{limited[0].Index}
		load.Publishers, load.Rate = 1, 2*f.Bandwidth
	}
	s.Overload(load, limited, f.Bandwidth, victim, overload.Limits{P99: overloadLatency})
}
