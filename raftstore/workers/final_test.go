package workers

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func newFinalWorld(t *testing.T, ids ...string) *world {
	w := newWorld(t)
	w.level5 = true
	for _, id := range ids {
		w.joinFinal(id)
	}
	return w
}

func (w *world) joinFinal(id string) {
	w.must(Command{Op: OpJoin, Worker: id, Capacity: 3, LeaseMs: 8000, FinalRun: true})
}

// end releases a channel, which must be in the given state.
func (w *world) end(name, state string, outcome Outcome) {
	w.Helper()
	c := w.expect(name, state)
	w.update(c.Worker, false, Release{Token: c.Token, Outcome: outcome, Error: "exit status 3"})
}

func TestFinalRunFollowsWhatWasNotSaved(t *testing.T) {
	const a = "feed:a"
	for name, c := range map[string]struct {
		story func(*world)
		want  string
	}{
		"a clean stop":   {func(w *world) { w.vacate(a); w.end(a, "stopping one", OutcomeFinished) }, "none"},
		"a finished job": {func(w *world) { w.end(a, "running one", OutcomeFinished); w.vacate(a) }, "none"},
		"a failed save":  {func(w *world) { w.vacate(a); w.end(a, "stopping one", OutcomeFailed) }, "final_running two"},
		"no outcome":     {func(w *world) { w.vacate(a); w.end(a, "stopping one", "") }, "final_running two"},
		"a lost worker":  {func(w *world) { w.vacate(a); w.lose("one") }, "final_running two"},
		"a backoff":      {func(w *world) { w.end(a, "running one", OutcomeFailed); w.vacate(a) }, "final_running two"},
		"no worker":      {func(w *world) { w.lose("one"); w.lose("two"); w.vacate(a) }, "final_waiting"},
		"a restore":      {func(w *world) { w.vacate(a); w.Reincarnate(w.nowMs) }, "final_waiting"},
		"a visit during the stop": {func(w *world) {
			w.vacate(a)
			w.occupy(a)
			w.vacate(a)
			w.end(a, "stopping one", OutcomeFinished)
		}, "final_running two"},
		"only an older worker": {func(w *world) { w.vacate(a); w.lose("two"); w.join("old", 3); w.lose("one") }, "final_waiting"},
		"a stop on an older worker": {func(w *world) {
			w.join("old", 3)
			w.lose("one")
			w.vacate(a)
			w.end(a, "stopping old", "")
		}, "none"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFinalWorld(t, "one", "two")
			w.occupy(a)
			c.story(w)
			w.expect(a, c.want)
		})
	}
}

func TestFinalRunIsRetriedAndThenAbandoned(t *testing.T) {
	w := newFinalWorld(t, "one")
	w.occupy("feed:a")
	w.vacate("feed:a")
	w.end("feed:a", "stopping one", OutcomeFailed)
	for range MaxFinalAttempts {
		w.nowMs += stableAfter.Milliseconds()
		w.end("feed:a", "final_running one", OutcomeFailed)
		w.nowMs += maxBackoff.Milliseconds()
		w.must(Command{Op: OpRetry})
	}
	w.expect("feed:a", "none")
	if h := w.Health(w.nowMs)[0]; h.FailedSaves != MaxFinalAttempts+2 || !strings.Contains(h.Last.Error, "abandoned") {
		t.Errorf("got %+v", h)
	}
}

func TestWaitingFinalRunsAreBounded(t *testing.T) {
	w := newFinalWorld(t, "one")
	w.lose("one")
	for i := range MaxFinalRuns + 1 {
		name := fmt.Sprint("feed:", i)
		w.occupy(name)
		w.vacate(name)
	}
	if h := w.Health(w.nowMs)[0]; h.FinalRuns != MaxFinalRuns || h.FailedSaves != 1 || !strings.Contains(h.Last.Error, "dropped") {
		t.Errorf("got %+v", h)
	}
}

// TestEveryEditIsSaved checks the final runs of G13 against a model of documents. Users edit while a channel is occupied. A job sees the
// edits from its since_ms until it is told to stop, and saves them if it finishes. A replica that is reloaded from snapshots must stay
// identical.
func TestEveryEditIsSaved(t *testing.T) {
	for seed := range uint64(30) {
		rng, w, replica := rand.New(rand.NewPCG(seed, 5)), newFinalWorld(t, "w0"), newFinalWorld(t, "w0")
		both := func(f func(*world)) { f(w); f(replica) }
		unsaved := map[string][]int64{} // the times of edits
		type job struct{ fromMs, toMs int64 }
		jobs, cursors := map[uint64]*job{}, map[string]uint64{}
		poll := func() {
			for _, one := range w.Workers("app", "g") {
				changes, _ := w.Changes("app", "g", one.ID, max(cursors[one.ID], one.Session), 100)
				cursors[one.ID] = changes.Cursor
				for _, c := range changes.Start {
					if _, occupied := w.occupied[c.Name]; c.FinalRun == occupied || w.Check(c.Token) != Valid {
						t.Fatalf("seed %d: violation of G13: %+v starts, and occupied is %v", seed, c, occupied)
					}
					jobs[c.Token] = &job{c.SinceMs, 1 << 62}
				}
				for _, c := range changes.Stop {
					jobs[c.Token].toMs = w.nowMs - 1
				}
			}
		}
		end := func(name string, outcome Outcome) {
			task := w.group("app", "g").tasks[name]
			if task == nil || task.worker == nil {
				return
			}
			if outcome == OutcomeFinished && task.Phase == Running {
				return // these jobs end only when they are told to
			}
			token, id := task.Token, task.worker.ID
			if j := jobs[token]; outcome == OutcomeFinished {
				var left []int64
				for _, ms := range unsaved[name] {
					if ms < j.fromMs || ms > j.toMs {
						left = append(left, ms)
					}
				}
				unsaved[name] = left
			}
			both(func(w *world) { w.update(id, false, Release{Token: token, Outcome: outcome}) })
			if w.Check(token) != Ended {
				t.Fatalf("seed %d: violation of G13: a released token is valid", seed)
			}
		}
		for step := range 300 {
			both(func(w *world) { w.nowMs += 300 })
			name, id := fmt.Sprint("feed:", rng.IntN(8)), fmt.Sprint("w", rng.IntN(3))
			_, occupied := w.occupied[name]
			_, _, absent := w.Worker("app", "g", id)
			switch choice := rng.IntN(14); {
			case choice < 5 && occupied:
				both(func(w *world) { w.vacate(name) })
			case choice < 5:
				both(func(w *world) { w.occupy(name) })
				unsaved[name] = append(unsaved[name], w.nowMs)
			case choice < 11:
				end(name, []Outcome{OutcomeFinished, OutcomeFinished, OutcomeFailed, OutcomeReleased}[rng.IntN(4)])
			case absent != nil:
				both(func(w *world) { w.joinFinal(id) })
			case choice == 11:
				both(func(w *world) { w.lose(id) })
			default:
				both(func(w *world) { w.must(Command{Op: OpRetry}) })
			}
			if poll(); step%20 == 0 {
				if replica.State = reload(t, replica.State); !bytes.Equal(encode(w.State), encode(replica.State)) || w.Health(w.nowMs)[0].Crashing != replica.Health(w.nowMs)[0].Crashing {
					t.Fatalf("seed %d: the replica has diverged", seed)
				}
			}
		}
		both(func(w *world) {
			w.nowMs += maxBackoff.Milliseconds()
			w.must(Command{Op: OpRetry})
			w.joinFinal("last")
		})
		for poll(); len(w.occupied) > 0; poll() {
			for name := range w.occupied {
				both(func(w *world) { w.vacate(name) })
				break
			}
		}
		for i := range 8 * 20 {
			end(fmt.Sprint("feed:", i%8), OutcomeFinished)
			poll()
		}
		for name, edits := range unsaved {
			if len(edits) > 0 || w.group("app", "g").tasks[name] != nil {
				t.Fatalf("seed %d: violation of G13: %d edits of %s were never saved, or its final runs do not end", seed, len(edits), name)
			}
		}
	}
}

func TestPrepareKeepsUselessCommandsOut(t *testing.T) {
	w := newFinalWorld(t, "one", "two")
	w.occupy("feed:a", "feed:b")
	w.vacate("feed:a")
	own, foreign := w.expect("feed:a", "stopping one").Token, w.expect("feed:b", "running two").Token
	one, _, _ := w.Worker("app", "g", "one")
	update := func(releases ...Release) Command {
		return Command{Op: OpUpdate, App: "app", Group: "g", Worker: "one", Session: one.Session, Capacity: one.Capacity, Releases: releases}
	}
	for _, c := range []Command{
		update(Release{Token: 7}, Release{Token: foreign}), {Op: OpUpdate, Worker: "one"}, {Op: OpLeave, Worker: "nobody"}, {Op: OpJoin, Worker: "one"},
		{Op: OpDelete}, {Op: OpCreate, Prefix: "feed:"}, {Op: OpCreate, Prefix: "other:"},
	} {
		c.App, c.Group = "app", "g"
		before, applied := encode(w.State), w.try(c)
		p, err := w.Prepare(&c)
		if p.Changes && err == nil || !errors.Is(errors.Unwrap(err), errors.Unwrap(applied)) || !bytes.Equal(before, encode(w.State)) {
			t.Errorf("%+v: predicted %+v and %v, but Apply returned %v", c, p, err, applied)
		}
	}
	c := update(Release{Token: 7}, Release{Token: own, Outcome: OutcomeFailed, Error: "exit status 3"}, Release{Token: own})
	if p, err := w.Prepare(&c); err != nil || !p.Changes || len(c.Releases) != 1 || len(p.FailedSaves) != 1 || p.FailedSaves[0].Channel != "feed:a" {
		t.Errorf("got %+v, %v and %+v", p, err, c)
	}
}
