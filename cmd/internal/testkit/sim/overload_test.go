//go:build integration

package sim

import (
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/overload"
)

const mbit = 1_000_000 / 8

// TestOverload checks G12 for each kind of load. The flag -seed selects another seed.
func TestOverload(t *testing.T) {
	t.Parallel()
	seed := uint64(2)
	if *oneSeed >= 0 {
		seed = uint64(*oneSeed)
	}
	const quick = 250 * time.Millisecond
	for _, c := range []struct {
		name      string
		long      bool
		bandwidth int
		load      overload.Load
		gateway   bool // only the links of a gateway node are limited
		kill      bool
		limits    overload.Limits
	}{
		{
			name: "burst-then-kill", bandwidth: 40 * mbit, kill: true,
			load:   overload.Load{Through: []int{0}, For: 3 * time.Second, Publishers: 120, Size: 30_000, Rate: 800 * mbit},
			limits: overload.Limits{P99: 2 * quick, Throughput: 0.7 * 40 * mbit},
		},
		{
			name: "burst-everywhere", bandwidth: 16 * mbit,
			load:   overload.Load{Through: []int{0, 1, 2}, For: 6 * time.Second, Publishers: 30, Size: 30_000, Rate: 200 * mbit},
			limits: overload.Limits{P99: 4 * quick, Throughput: 0.7 * 16 * mbit},
		},
		{
			name: "slow-subscriber", bandwidth: 40 * mbit, gateway: true,
			load:   overload.Load{Through: []int{0}, For: 5 * time.Second, Publishers: 1, Size: 30_000, Rate: 80 * mbit, Subscribers: []int{1, 3}},
			limits: overload.Limits{P99: 2 * quick, Throughput: 0.95 * 80 * mbit},
		},
		{
			name: "read-storm", bandwidth: 40 * mbit,
			load:   overload.Load{Through: []int{0, 1, 2}, For: 2 * time.Second, Readers: 200},
			limits: overload.Limits{P99: 4 * quick},
		},
		{
			name: "five-times-capacity", long: true, bandwidth: 100 * mbit,
			load:   overload.Load{Through: []int{0, 1, 2}, For: 10 * time.Second, Publishers: 120, Size: 30_000, Rate: 500 * mbit},
			limits: overload.Limits{P99: quick, Throughput: 0.7 * 100 * mbit},
		},
		{
			name: "read-timeouts", long: true, bandwidth: 16 * mbit,
			load:   overload.Load{Through: []int{0}, For: 12 * time.Second, Readers: 400},
			limits: overload.Limits{P99: 8 * quick},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.long && brief() {
				t.Skip("not part of the short run")
			}
			o := Options{Overload: true, Hasty: true, NoHooks: true}
			if c.gateway {
				o.Gateways = 1
			}
			scenario(t, seed, o, func(s *Sim) (*History, []Violation) {
				if !s.Ready() || !await(recoverWait, time.Second, s.Even) {
					t.Error("the cluster does not get ready")
				}
				limited := s.Nodes()
				if c.gateway {
					limited = s.Gateways()
				}
				var victim *Node
				if c.kill {
					victim = s.Nodes()[1]
				}
				t.Log(s.Overload(c.load, limited, c.bandwidth, victim, c.limits))
				return s.rec.History(), s.Failures()
			})
		})
	}
}

// TestOverloadAmongOtherFaults plays a random schedule with overload faults.
func TestOverloadAmongOtherFaults(t *testing.T) {
	if brief() {
		t.Skip("not part of the short run")
	}
	t.Parallel()
	c := Case{Seed: 5, Nodes: 3, Gateways: 1, Minutes: 1.75, NodeFaults: OverloadFaults}
	schedule, _ := c.Schedule()
	if h, found := inBubble(t, c.Seed, c.Options(), func(s *Sim) (*History, []Violation) { return s.Run(schedule) }); len(found) > 0 {
		Report(t.Output(), c.Seed, schedule, h, found)
		t.Fail()
	}
}
