package workers

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
)

const testFinishMs = 60_000

func newReadingWorld(t *testing.T, ids ...string) *world {
	w := newWorld(t)
	w.level5, w.level7 = true, true
	for _, id := range ids {
		w.joinReader(id)
	}
	return w
}

func (w *world) joinReader(id string) {
	w.must(Command{Op: OpJoin, Worker: id, Capacity: 3, LeaseMs: 8000, Receipts: true, FinishMs: testFinishMs, Reads: true})
}

// endReading releases a channel, which must be in the given state.
func (w *world) endReading(name, state string, r Release, reads bool) {
	w.Helper()
	c := w.expect(name, state)
	one, _, _ := w.Worker("app", "g", c.Worker)
	r.Token = c.Token
	w.must(Command{Op: OpUpdate, Worker: one.ID, Session: one.Session, Capacity: 3, Receipts: true, FinishMs: testFinishMs, Reads: reads, Releases: []Release{r}})
}

func TestFollowUpReplacesAJobThatEndsEarly(t *testing.T) {
	const a = "feed:a"
	stop := func(r Release) func(*world) {
		return func(w *world) { w.vacate(a); w.endReading(a, "stopping one", r, true) }
	}
	for name, c := range map[string]struct {
		story func(*world)
		want  string
	}{
		"a finished job":   {stop(Release{Outcome: OutcomeFinished}), "none"},
		"a settled job":    {stop(Release{Settled: true}), "none"},
		"a shutdown":       {stop(Release{}), "final_running two"},
		"a failed attempt": {stop(Release{Outcome: OutcomeFailed}), "final_running two"},
		"a lost worker":    {func(w *world) { w.vacate(a); w.lose("one") }, "final_running two"},
		"a backoff":        {func(w *world) { w.endReading(a, "running one", Release{Outcome: OutcomeFailed}, true); w.vacate(a) }, "final_running two"},
		"no worker":        {func(w *world) { w.lose("one"); w.lose("two"); w.vacate(a) }, "final_waiting"},
		"a settled follow-up": {func(w *world) {
			stop(Release{})(w)
			w.endReading(a, "final_running two", Release{Settled: true}, true)
		}, "none"},
		"a visit that the job may have missed": {func(w *world) { w.vacate(a); w.occupy(a); stop(Release{Settled: true})(w) }, "final_running two"},
		"a process that has not read yet": {func(w *world) {
			w.lose("one")
			w.lose("two")
			w.vacate(a)
			w.must(Command{Op: OpJoin, Worker: "new", Capacity: 3, FinishMs: testFinishMs})
		}, "final_running new"},
		"a new process that fails before it reads": {func(w *world) {
			w.lose("one")
			w.lose("two")
			w.vacate(a)
			w.must(Command{Op: OpJoin, Worker: "new", Capacity: 3, FinishMs: testFinishMs})
			w.endReading(a, "final_running new", Release{Outcome: OutcomeFailed, Settled: true}, false)
			w.joinReader("one")
		}, "final_running one"},
		"an older worker beside a full one": {func(w *world) {
			w.occupy("feed:b", "feed:c", "feed:d", "feed:e", "feed:f")
			w.vacate(a)
			w.lose("one")
			w.join("old", 9)
		}, "final_waiting"},
		"only an older worker": {func(w *world) { w.lose("one"); w.lose("two"); w.vacate(a); w.join("old", 3) }, "none"},
		"a handler that no longer reads": {func(w *world) {
			w.vacate(a)
			w.endReading(a, "stopping one", Release{Settled: true}, false)
			w.occupy(a)
			w.vacate(a)
			w.lose("one")
		}, "none"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newReadingWorld(t, "one", "two")
			w.occupy(a)
			c.story(w)
			got := w.expect(a, c.want)
			if g, _ := w.Group("app", "g"); got.FinalRun || got.FollowUp != (c.want != "none") || g.FailedSaves > 0 {
				t.Errorf("got %+v in %+v", got, g)
			}
		})
	}
}

func TestWorkerLearnsOfEachReturn(t *testing.T) {
	w := newReadingWorld(t, "one")
	w.occupy("feed:a")
	token := w.expect("feed:a", "running one").Token
	cursor := token
	for _, returned := range []bool{false, true, false, true} {
		if returned {
			w.occupy("feed:a")
		} else {
			w.vacate("feed:a")
		}
		c, _ := w.Changes("app", "g", "one", cursor, 10)
		if len(c.Stop) != 1 || c.Stop[0].Token != token || c.Stop[0].Reoccupied != returned || w.Check(token) != Valid {
			t.Fatalf("the changes are %+v, want a stop with Reoccupied %v", c, returned)
		}
		cursor = c.Cursor
	}
	stuckMs := w.nowMs + StuckAfter.Milliseconds() + testFinishMs
	if early, late := w.Health(stuckMs - 1)[0], w.Health(stuckMs)[0]; early.Stuck != 0 || late.Stuck != 1 {
		t.Errorf("the stuck jobs are %d and then %d", early.Stuck, late.Stuck)
	}
}

// A channel is forgotten only after a job has settled it, and a copy that is loaded from a snapshot stays equal.
func TestEveryVisitIsSettled(t *testing.T) {
	for seed := range uint64(20) {
		rng, w, replica := rand.New(rand.NewPCG(seed, 8)), newReadingWorld(t, "w0"), newReadingWorld(t, "w0")
		unsettled := map[string]bool{}
		for step := range 300 {
			name, id, choice := fmt.Sprint("feed:", rng.IntN(8)), fmt.Sprint("w", rng.IntN(3)), rng.IntN(12)
			release := Release{Outcome: []Outcome{OutcomeReleased, OutcomeFailed}[rng.IntN(2)], Settled: rng.IntN(2) == 0}
			for _, w := range []*world{w, replica} {
				w.nowMs += 300
				_, occupied := w.occupied[name]
				_, _, absent := w.Worker("app", "g", id)
				switch task := w.group("app", "g").tasks[name]; {
				case choice < 4 && occupied:
					w.vacate(name)
				case choice < 4:
					w.occupy(name)
					unsettled[name] = true
				case absent != nil:
					w.joinReader(id)
				case choice < 9 && task != nil && task.worker != nil:
					unsettled[name] = !release.Settled
					w.endReading(name, task.Phase.String()+" "+task.worker.ID, release, true)
				case choice == 9:
					w.lose(id)
				default:
					w.must(Command{Op: OpRetry})
				}
			}
			for name, open := range unsettled {
				if open && w.group("app", "g").tasks[name] == nil {
					t.Fatalf("G15: seed %d: %s was forgotten in step %d", seed, name, step)
				}
			}
			if step%10 == 0 {
				replica.State = reload(t, replica.State)
			}
			if !bytes.Equal(encode(w.State), encode(replica.State)) {
				t.Fatalf("seed %d: the replica has diverged in step %d", seed, step)
			}
		}
	}
}

func TestFinishingJobsCountForAutoscalers(t *testing.T) {
	w := newReadingWorld(t, "one")
	w.occupy("feed:a")
	w.vacate("feed:a")
	if g, _ := w.Group("app", "g"); g.Assigned != 1 || g.Total != 1 {
		t.Errorf("while a job finishes, %d channels are assigned, and the total is %d", g.Assigned, g.Total)
	}
	w.endReading("feed:a", "stopping one", Release{Settled: true}, true)
	if g, _ := w.Group("app", "g"); g.Total != 0 {
		t.Errorf("after its release, the total is %d", g.Total)
	}
}

func TestWhenAJobWritesAsAClient(t *testing.T) {
	const a = "feed:a"
	w := newReadingWorld(t, "one")
	expect := func(afterMs int64, state string, want bool) {
		t.Helper()
		w.nowMs += afterMs
		token := w.expect(a, state).Token
		if got := w.WritesAsClient(a, token, w.nowMs); got != want {
			t.Errorf("%s: got %t, want %t", state, got, want)
		}
		if !w.WritesAsClient("feed:other", token, w.nowMs) {
			t.Errorf("%s: the token exempts another channel", state)
		}
	}
	w.occupy(a)
	expect(0, "running one", false)
	expect(2*lingerAfterMs, "running one", false)
	w.vacate(a)
	expect(2*lingerAfterMs, "stopping one", false) // an outage has delayed the first write
	expect(lingerAfterMs, "stopping one", false)
	expect(1, "stopping one", true)
	w.occupy(a)
	expect(0, "reoccupied one", false)
	w.vacate(a)
	expect(0, "stopping one", false)
	w.endReading(a, "stopping one", Release{}, true)
	expect(lingerAfterMs, "final_running one", false)
	w.endReading(a, "final_running one", Release{}, true)
	expect(1, "final_running one", true) // a new assignment does not restart the time
}
