//go:build integration

package sim

import (
	"slices"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/damage"
)

// containmentScenario is a fixed series of node faults on three nodes.
type containmentScenario struct {
	name   string
	faults []Fault
}

func containmentScenarios() []containmentScenario {
	one := func(name string, f Fault) containmentScenario {
		return containmentScenario{name, []Fault{f}}
	}
	var powerLosses []Fault
	for step := range 6 {
		powerLosses = append(powerLosses, Fault{Name: PowerLoss, Delay: time.Duration(step+1) * 500 * time.Microsecond})
	}
	all := []containmentScenario{
		one("clock-ahead", Fault{Name: ClockOffset, Offset: 2 * time.Hour, For: 9 * time.Second}),
		one("clock-behind", Fault{Name: ClockOffset, Offset: -2 * time.Hour, For: 9 * time.Second}),
		one("clock-step-forward", Fault{Name: ClockStep, Leader: true, Offset: 2 * time.Hour, For: 8 * time.Second}),
		one("clock-step-back", Fault{Name: ClockStep, Leader: true, Offset: -2 * time.Hour, For: 8 * time.Second}),
		one("restore-all", Fault{Name: RestoreAll, For: 4 * time.Second}),
		one("restore-leader", Fault{Name: Restore, Leader: true, For: 4 * time.Second}),
		{"power-loss", powerLosses},
	}
	for _, name := range []NodeFault{DiskSlow, DiskHang, DiskLow, DiskFull} {
		f := Fault{Name: name, For: 12 * time.Second, Delay: time.Second}
		leader, follower := f, f
		leader.Leader, follower.Follower = true, true
		all = append(all, one(string(name)+"-leader", leader), one(string(name)+"-follower", follower))
	}
	for _, kind := range damage.Kinds {
		for _, name := range []NodeFault{BitFlip, Truncation} {
			all = append(all, one(string(name)+"-"+kind.Name, Fault{Name: name, File: kind, Share: 0.3, Stopped: true, For: time.Second}))
		}
	}
	return append(all, one("flip-sst-running", Fault{Name: BitFlip, File: damage.Kinds[0], Share: 0.1, For: time.Second}))
}

// briefScenarios are those that run with -short or the race detector. The planted bugs need the first three.
var briefScenarios = []string{"clock-ahead", "restore-all", "hang-leader", "flip-sst", "flip-raft-log"}

// TestContainment checks G10 for each kind of node fault. The flag -seed selects another seed, and -simlog prints the nodes' logs.
func TestContainment(t *testing.T) {
	t.Parallel()
	seed := uint64(2)
	if *oneSeed >= 0 {
		seed = uint64(*oneSeed)
	}
	for _, sc := range containmentScenarios() {
		t.Run(sc.name, func(t *testing.T) {
			if brief() && !slices.Contains(briefScenarios, sc.name) {
				t.Skip("not part of the short run")
			}
			scenario(t, seed, Options{Persist: true, Hasty: true, NoHooks: true, LogFiles: Schedule(sc.faults).damagesLog()}, func(s *Sim) (*History, []Violation) {
				h, found := s.Contain(sc.faults...)
				if slices.ContainsFunc(sc.faults, func(f Fault) bool { return f.File.Name != "" }) && s.damaged.Load() == 0 {
					t.Error("no file was damaged")
				}
				tally := tallyOf(h, nil)
				t.Logf("%d messages acknowledged, longest outage %v", tally.Stored, tally.LongestOutage)
				return h, found
			})
		})
	}
}

// A leader whose disk is slow, but not slow enough to give up the lead, must keep renewing leases while clients keep its log busy.
func TestSlowLeaderRenewsLeases(t *testing.T) {
	if brief() {
		t.Skip("not part of the short run")
	}
	t.Parallel()
	o := Options{Persist: true, Hasty: true, Clients: 6, Channels: 12, Dialects: 2}
	schedule := Schedule{{At: time.Second, Kind: Faulty, Name: DiskSlow, Leader: true, Delay: 450 * time.Millisecond, For: time.Minute}}
	if h, found := inBubble(t, 1, o, func(s *Sim) (*History, []Violation) { return s.Run(schedule) }); len(found) > 0 {
		Report(t.Output(), 1, schedule, h, found)
		t.Fail()
	}
}
