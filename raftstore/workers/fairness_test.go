package workers

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

var fairnessSeeds = flag.Int("fairness-seeds", 200, "number of generated groups in TestWorkingChannelGetsAFreePlace")

const fairnessTick = 250 * time.Millisecond // as the leader's supervision

// mix is a group with bad channels, which fail everywhere, bad workers, on which everything fails, and full workers.
type mix struct {
	*world
	failAfter  time.Duration
	badWorkers int
}

func newMix(t *testing.T, seed uint64, level10 bool) *mix {
	r := rand.New(rand.NewPCG(seed, 0))
	m := &mix{world: newWorld(t), failAfter: []time.Duration{0, time.Second, 5 * time.Second}[r.IntN(3)], badWorkers: r.IntN(4)}
	m.level5, m.level10, m.level11 = true, level10, level10
	for i := range r.IntN(3) {
		m.join(fmt.Sprint("full", i), 1)
		m.occupy(fmt.Sprint("feed:old", i))
	}
	for i := range m.badWorkers {
		m.join(fmt.Sprint("bad", i), 1+r.IntN(5))
	}
	for i := range 1 + r.IntN(2) {
		m.join(fmt.Sprint("working", i), 1+r.IntN(5))
	}
	for i := range r.IntN(41) {
		m.occupy(fmt.Sprint("feed:bad", i))
		m.pass(time.Duration(r.IntN(3)) * time.Second)
	}
	m.pass(time.Duration(300+r.IntN(120)) * time.Second)
	return m
}

func (m *mix) pass(d time.Duration) {
	for range d / fairnessTick {
		m.nowMs += fairnessTick.Milliseconds()
		var failed []*task
		g := m.group("app", "g")
		for _, w := range g.workers {
			for e := w.tasks.Front(); e != nil; e = e.Next() {
				t := e.Value.(*task)
				fails := strings.HasPrefix(w.ID, "bad") || strings.HasPrefix(t.channel, "feed:bad")
				if fails && m.nowMs-t.AssignedMs >= m.failAfter.Milliseconds() {
					failed = append(failed, t)
				}
			}
		}
		for _, t := range failed {
			m.update(t.worker.ID, false, Release{Token: t.Token, Outcome: OutcomeFailed})
		}
		if due := g.summary().RetryMs; due != 0 && due <= m.nowMs {
			m.must(Command{Op: OpRetry})
		}
	}
}

// bound is stated at group.choose. The channel tries each bad worker at most once, with a doubling backoff. Each try can first wait for a
// failing job to leave its place.
func (m *mix) bound() time.Duration {
	tries := time.Duration(m.badWorkers + 1)
	return 2*tries*(m.failAfter+fairnessTick) + time.Second<<m.badWorkers
}

// wait returns how long a new working channel takes to run on a working worker, up to a limit.
func (m *mix) wait(limit time.Duration) (waited time.Duration) {
	m.occupy("feed:good")
	for ; waited < limit && !strings.HasPrefix(m.Jobs("app", "feed:good")[0].Worker, "working"); waited += fairnessTick {
		m.pass(fairnessTick)
	}
	return waited
}

// The rules of level 9 are the control, which shows that the mixes can starve a channel.
func TestWorkingChannelGetsAFreePlace(t *testing.T) {
	var waits []time.Duration
	late := 0
	seeds := []uint64{648, 1585} // in these rare mixes, the channel must wait for the worker that it has not tried
	for seed := range uint64(*fairnessSeeds) {
		seeds = append(seeds, seed)
	}
	for i, seed := range seeds {
		m := newMix(t, seed, true)
		replica := newMix(t, seed, true)
		replica.State = reload(t, replica.State)
		replica.wait(5 * time.Minute)
		waits = append(waits, m.wait(5*time.Minute))
		if !bytes.Equal(encode(m.State), encode(replica.State)) {
			t.Fatalf("seed %d: a replica that has loaded a snapshot diverges", seed)
		}
		if waited := waits[i]; waited > m.bound() {
			t.Errorf("seed %d: with %d bad workers and failures after %v, the channel waited %v; the bound is %v", seed, m.badWorkers, m.failAfter, waited, m.bound())
		}
		if old := newMix(t, seed, false); old.wait(5*time.Minute) > old.bound() {
			late++
		}
	}
	if late == 0 {
		t.Error("the rules of level 9 never exceed the bound, so the mixes show nothing")
	}
	slices.Sort(waits)
	t.Logf("%d mixes: p50 %v, maximum %v; the rules of level 9 exceed the bound in %d", len(waits), waits[len(waits)/2], waits[len(waits)-1], late)
}

func TestOfflineCamerasDoNotBlockAWorkingOne(t *testing.T) {
	for level10, want := range map[bool]string{false: "waiting", true: "running b"} {
		f := newFleet(t, func(_, channel string) bool { return strings.HasPrefix(channel, "feed:offline") })
		f.level10, f.level11 = level10, level10
		f.join("a", 1)
		f.occupy("feed:first")
		f.join("b", 10)
		f.occupyMany("offline", 4)
		f.pass(time.Minute)
		f.occupy("feed:working")
		f.expect("feed:working", want)
		if failed := f.health().Failed; failed > 4*7 {
			t.Errorf("four channels have failed %d times in a minute", failed)
		}
	}
}

func TestCatchUpLooksBackToThePreviousOccupancy(t *testing.T) {
	w := newWorld(t)
	w.join("w", 1)
	visit := func() (lookedBack time.Duration) {
		w.occupy("feed:a")
		changes, _ := w.Changes("app", "g", "w", 0, 1)
		w.nowMs += 1000
		w.vacate("feed:a")
		w.update("w", false, Release{Token: changes.Start[0].Token, Outcome: OutcomeFinished})
		return time.Duration(changes.Start[0].SinceMs-changes.Start[0].AfterMs) * time.Millisecond
	}
	for _, absence := range []time.Duration{time.Hour, 0, 5 * time.Second, 59 * time.Second, 2 * time.Minute} {
		w.nowMs += absence.Milliseconds()
		if got := visit(); got != min(absence, lookBack) {
			t.Errorf("after an absence of %v, the job looks back %v", absence, got)
		}
	}
}
