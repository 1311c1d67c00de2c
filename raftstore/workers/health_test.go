package workers

import (
	"fmt"
	"testing"
	"time"
)

// fleet is a world at level 5 whose workers fail some jobs immediately, and whose leader retries what is due.
type fleet struct {
	*world
	fails  func(worker, channel string) bool
	starts map[string]int // failed ones, by worker
}

func newFleet(t *testing.T, fails func(worker, channel string) bool) *fleet {
	f := &fleet{world: newWorld(t), fails: fails, starts: map[string]int{}}
	f.level5 = true
	return f
}

func (f *fleet) pass(d time.Duration) {
	for range d / (250 * time.Millisecond) {
		f.nowMs += 250
		for _, one := range f.Workers("app", "g") {
			changes, _ := f.Changes("app", "g", one.ID, 0, 1000)
			for _, c := range changes.Start {
				if f.fails(one.ID, c.Name) {
					f.starts[one.ID]++
					f.update(one.ID, false, Release{Token: c.Token, Outcome: OutcomeFailed, Error: "exit status 3"})
				}
			}
		}
		if due := f.health().RetryMs; due != 0 && due <= f.nowMs {
			if f.must(Command{Op: OpRetry}); f.health().RetryMs == due {
				f.Fatal("a retry has changed nothing, so the leader would repeat it forever")
			}
		}
	}
}

func (f *fleet) health() Health { return f.Health(f.nowMs)[0] }

func (f *fleet) occupyMany(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint("feed:", prefix, i))
	}
	f.occupy(names...)
	return names
}

func TestFailingWorkersGetOnlyTrials(t *testing.T) {
	f := newFleet(t, func(worker, _ string) bool { return worker != "healthy" })
	f.join("healthy", 1000)
	f.occupyMany("old", 100)
	f.join("broken1", 1000)
	f.join("broken2", 1000)
	names := f.occupyMany("new", 10)
	f.pass(2 * time.Second)
	for _, name := range names {
		f.expect(name, "running healthy")
	}
	if h := f.health(); h.FailingWorkers != 2 || h.Broken != 2 || h.Last.Error != "exit status 3" {
		t.Errorf("got %+v", h)
	}
	clear(f.starts)
	for i := range 300 {
		name := f.occupyMany(fmt.Sprint(i, "-"), 1)[0]
		f.pass(time.Second)
		f.expect(name, "running healthy") // a failed trial costs the channel no backoff
	}
	if n := f.starts["broken1"]; n < 5 || n > 9 {
		t.Errorf("a failing worker had %d trials in 5 minutes", n)
	}

	f.fails = func(string, string) bool { return false }
	f.pass(maxPause)
	f.occupyMany("fixed", 5)
	if one, _, _ := f.Worker("app", "g", "broken1"); one.Assigned != 1 {
		t.Errorf("a failing worker has %d trials at once", one.Assigned)
	}
	if f.pass(provenAfter); f.health().FailingWorkers != 0 || f.health().RetryMs != 0 {
		t.Errorf("after successful trials, got %+v", f.health())
	}
}

func TestOneChannelFindsTheWorkerThatWorks(t *testing.T) {
	f := newFleet(t, func(worker, _ string) bool { return worker != "healthy" })
	f.join("healthy", 100)
	f.occupyMany("old", 10)
	f.pass(provenAfter)
	for i := range 10 {
		f.join(fmt.Sprint("broken", i), 100)
	}
	f.occupy("feed:a")
	f.pass(2 * time.Second)
	f.expect("feed:a", "running healthy")
}

func TestBadChannelsExcludeNobody(t *testing.T) {
	for _, bad := range []int{1, 20} {
		f := newFleet(t, func(_, channel string) bool { return channel[:8] == "feed:bad" })
		f.join("one", 100)
		f.join("two", 100)
		f.occupyMany("bad", bad)
		f.pass(5 * time.Minute)
		if h := f.health(); h.Crashing != bad || bad == 1 && h.FailingWorkers > 0 || h.Failed > uint64(bad)*12 {
			t.Errorf("with %d bad channels, got %+v", bad, h)
		}
		f.occupyMany("good", 10)
		for _, one := range f.Workers("app", "g") {
			if one.Assigned < 5 {
				t.Errorf("with %d bad channels, got %+v", bad, one)
			}
		}
	}
}

func TestNewWorkerEndsTheBackoffs(t *testing.T) {
	f := newFleet(t, func(worker, _ string) bool { return worker == "broken" })
	f.join("broken", 100)
	names := f.occupyMany("", 5)
	f.pass(90 * time.Second)
	if jobs := f.Jobs("app", names[0]); f.health().Crashing != 5 || len(jobs) != 1 || jobs[0].Group != "g" || jobs[0].Error != "exit status 3" {
		t.Errorf("got %+v and %+v", f.health(), jobs)
	}
	f.join("fixed", 100)
	for _, name := range names {
		f.expect(name, "running fixed")
	}
	if f.pass(reportedFor); f.health().Crashing+f.health().Broken > 0 {
		t.Errorf("after the fix, got %+v", f.health())
	}
}

func TestUnreleasedStopIsReported(t *testing.T) {
	f := newFleet(t, nil)
	f.join("w", 10)
	f.occupy("feed:a", "feed:b")
	f.Vacate([]byte("app"), []byte("feed:a"), f.nowMs)
	f.nowMs += StuckAfter.Milliseconds() - 1
	f.Occupy([]byte("app"), []byte("feed:a"), f.nowMs) // does not restart the time
	if h := f.health(); h.Stuck != 0 {
		t.Fatalf("reported too early: %+v", h)
	}
	f.nowMs++
	h := f.health()
	if h.Stuck != 1 || h.OldestStuck.Name != "feed:a" || h.OldestStuck.Worker != "w" {
		t.Fatalf("not reported: %+v", h)
	}
	loaded := reload(t, f.State)
	if loaded.Health(f.nowMs)[0].Stuck != 0 || loaded.Health(f.nowMs + StuckAfter.Milliseconds())[0].Stuck != 1 {
		t.Error("a state from a snapshot does not count from the first call")
	}
	f.update("w", false, Release{Token: h.OldestStuck.Token})
	if h := f.health(); h.Stuck != 0 {
		t.Fatalf("reported after the release: %+v", h)
	}
}
