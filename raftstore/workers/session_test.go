package workers

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"innkeeper/channel/event"
)

// testJournal checks that the events of each group and channel alternate.
type testJournal struct {
	testing.TB
	seq     uint64
	open    map[[2]string]openJob
	reasons []string
	events  []string // the ends of jobs and sessions
	leftMs  int64    // of the last job
}

type openJob struct {
	event.Job
	seq uint64
}

func (j *testJournal) JobStarted(_, channel string, _ int64, job event.Job) uint64 {
	key := [2]string{job.Group, channel}
	if earlier, ok := j.open[key]; ok {
		j.Fatalf("G19: %+v starts on %s before %+v has ended", job, channel, earlier)
	}
	j.seq++
	j.open[key] = openJob{job, j.seq}
	return j.seq
}

func (j *testJournal) JobEnded(_, channel string, timeMs int64, job event.Job, started uint64) {
	key := [2]string{job.Group, channel}
	j.events, j.leftMs = append(j.events, job.Reason), job.LeftMs
	j.reasons, job.Reason, job.OutageMs, job.LeftMs = append(j.reasons, job.Reason), "", 0, 0
	if j.open[key] != (openJob{job, started}) || timeMs < job.StartedMs {
		j.Fatalf("G19: %+v ends on %s at %d, but the last start is %+v", job, channel, timeMs, j.open[key])
	}
	j.seq++
	delete(j.open, key)
}

func (j *testJournal) SessionEnded(_, _ string, _ int64, job event.Job) {
	j.events = append(j.events, "session:"+job.Reason)
}

type discardJournal struct{}

func (discardJournal) SessionEnded(string, string, int64, event.Job)      {}
func (discardJournal) JobStarted(string, string, int64, event.Job) uint64 { return 1 }
func (discardJournal) JobEnded(string, string, int64, event.Job, uint64)  {}

// sessionWorld is a world at level 11 whose group is recorded.
type sessionWorld struct {
	*world
	journal *testJournal
}

func newSessionWorld(t testing.TB) sessionWorld {
	w := sessionWorld{newWorld(t), &testJournal{TB: t, open: map[[2]string]openJob{}}}
	w.level5, w.level7, w.level10, w.level11 = true, true, true, true
	w.SetJournal(w.journal)
	w.must(Command{Op: OpRecord, Recorded: true})
	return w
}

func (w sessionWorld) joinWith(id string, limits Limits) {
	w.must(Command{Op: OpJoin, Worker: id, Capacity: 5, LeaseMs: 8000, Limits: limits})
}

func (w sessionWorld) pass(ms int64) {
	w.nowMs += ms
	w.must(Command{Op: OpRetry})
}

// end releases the job of feed:a.
func (w sessionWorld) end(outcome Outcome) {
	t := w.group("app", "g").tasks["feed:a"]
	w.update(t.worker.ID, false, Release{Token: t.Token, Outcome: outcome, Error: "secret"})
}

func (w sessionWorld) control(op Op) error { return w.try(Command{Op: op, Channel: []byte("feed:a")}) }

// shows checks what the viewers of feed:a see.
func (w sessionWorld) shows(want string) {
	w.Helper()
	state := w.JobStates("app", "feed:a")[0]
	if got := strings.TrimSpace(state.State + " " + state.Reason); got != want {
		w.Fatalf("viewers see %q, want %q", got, want)
	}
}

func (w sessionWorld) recorded(want string) {
	w.Helper()
	if got := strings.Join(w.journal.reasons, " "); got != want {
		w.Fatalf("the jobs have ended with %q, want %q", got, want)
	}
}

func TestRuntimeSpansWorkers(t *testing.T) {
	w := newSessionWorld(t)
	w.shows("waiting vacant")
	w.occupy("feed:a")
	w.pass(500_000) // the first wait does not count
	w.shows("waiting")
	w.joinWith("one", Limits{MaxRuntimeMs: 10_000})
	deadlineMs := w.nowMs + 10_000
	w.pass(4000)
	w.lose("one")
	w.shows("retrying worker_lost")
	w.joinWith("two", Limits{})
	w.pass(5999)
	w.shows("running")
	if g, _ := w.Group("app", "g"); g.RetryMs != deadlineMs {
		t.Errorf("the leader would next act at %d, want %d", g.RetryMs, deadlineMs)
	}
	w.pass(1)
	w.shows("ended max_runtime")
	changes, _ := w.Changes("app", "g", "two", 0, 10)
	if len(changes.Stop) != 1 || changes.Stop[0].Ended != ReasonMaxRuntime || w.Check(changes.Stop[0].Token) != Valid {
		t.Errorf("the worker receives %+v", changes)
	}
	w.end(OutcomeReleased)
	w.joinWith("three", Limits{})
	w.pass(100_000)
	w.expect("feed:a", "finished")
	w.shows("ended max_runtime")
	w.vacate("feed:a")
	w.occupy("feed:a")
	w.shows("running")
	w.recorded("worker_lost max_runtime")
}

func TestNoJobStartsAfterItsDeadline(t *testing.T) {
	w := newSessionWorld(t)
	w.joinWith("one", Limits{MaxRuntimeMs: 10_000})
	w.occupy("feed:a")
	w.lose("one")
	w.nowMs += 10_000
	w.joinWith("two", Limits{})
	w.shows("ended max_runtime")
	w.recorded("worker_lost")
}

func TestAttemptsSpanWorkers(t *testing.T) {
	w := newSessionWorld(t)
	limits := Limits{MaxAttempts: 3}
	w.joinWith("one", limits)
	w.occupy("feed:a")
	w.end(OutcomeReleased) // a handover is no attempt
	w.end(OutcomeFailed)
	w.shows("retrying failed")
	w.pass(600_000)
	w.pass(600_000) // a long run does not reset the count
	w.lose("one")
	w.joinWith("two", limits)
	w.end(OutcomeFailed)
	w.joinWith("three", limits)
	w.pass(600_000)
	w.shows("ended max_attempts")
	w.recorded("released failed worker_lost max_attempts")
	w.must(Command{Op: OpStart, Channel: []byte("feed:a")})
	w.end(OutcomeFailed)
	w.shows("retrying failed")
}

func TestStopAndStart(t *testing.T) {
	w := newSessionWorld(t)
	if stop, start := w.control(OpStop), w.control(OpStart); stop != nil || !errors.Is(start, ErrConflict) {
		t.Errorf("on a vacant channel, stop returns %v and start %v", stop, start)
	}
	if err := w.try(Command{Op: OpStop, Channel: []byte("other")}); !errors.Is(err, ErrNotInGroup) {
		t.Errorf("a channel outside of the group: %v", err)
	}
	w.occupy("feed:a")
	for _, step := range []struct {
		do   func()
		want string
	}{
		{func() { w.control(OpStop) }, "ended stopped"},
		{func() { w.joinWith("one", Limits{}) }, "ended stopped"},
		{func() { w.control(OpStart) }, "running"},
		{func() { w.control(OpStart) }, "running"},
		{func() { w.control(OpStop) }, "ended stopped"},
		{func() { w.control(OpStart) }, "waiting"}, // for the release
		{func() { w.end(OutcomeFinished) }, "running"},
		{func() { w.end(OutcomeFinished) }, "ended finished"},
		{func() { w.control(OpStop) }, "ended finished"},
		{func() { w.control(OpStart) }, "running"},
		{func() { w.vacate("feed:a"); w.occupy("feed:a"); w.control(OpStop) }, "ended stopped"},
		{func() { w.lose("one"); w.joinWith("two", Limits{}) }, "ended stopped"},
	} {
		step.do()
		w.shows(step.want)
	}
	w.recorded("stopped finished stopped")
}

func TestEndedJobStillGetsItsFinalRun(t *testing.T) {
	for outcome, want := range map[Outcome]string{OutcomeFinished: "none", OutcomeFailed: "final_running one"} {
		w := newSessionWorld(t)
		w.must(Command{Op: OpJoin, Worker: "one", Capacity: 1, LeaseMs: 8000, FinalRun: true, Limits: Limits{MaxRuntimeMs: 1000, MaxAttempts: 1}})
		w.occupy("feed:a")
		w.pass(1000)
		w.end(outcome)
		w.expect("feed:a", "finished")
		w.vacate("feed:a")
		w.pass(5000)
		w.control(OpStop)
		w.expect("feed:a", want)
	}
}

func TestRuntimeLimitsAJobThatFinishesItsMessages(t *testing.T) {
	w := newSessionWorld(t)
	w.must(Command{Op: OpJoin, Worker: "one", Capacity: 1, LeaseMs: 8000, Receipts: true, FinishMs: 300_000, Reads: true, Limits: Limits{MaxRuntimeMs: 1000}})
	w.occupy("feed:a")
	w.vacate("feed:a")
	before, _ := w.Changes("app", "g", "one", 0, 10)
	w.pass(1000)
	if after, _ := w.Changes("app", "g", "one", before.Cursor, 10); len(after.Stop) != 1 || after.Stop[0].Ended != ReasonMaxRuntime {
		t.Errorf("the worker receives %+v", after)
	}
	w.lose("one")
	w.expect("feed:a", "none")
}

func TestQuestionWakesAnEndedJob(t *testing.T) {
	w := newSessionWorld(t)
	w.must(Command{Op: OpJoin, Worker: "one", Capacity: 1, LeaseMs: 8000, Receipts: true, FinishMs: 300_000, Wake: []string{"question"}})
	w.occupy("feed:a")
	check := func(unread string) {
		w.must(Command{Op: OpChecked, Results: []CheckResult{{Channel: []byte("feed:a"), Token: w.Checks("app", "g", 1)[0].Token, Unread: unread}}})
	}
	for unread, want := range map[string]string{"": "ended stopped", "serial": "running"} {
		w.control(OpStop)
		w.lose("one")
		w.must(Command{Op: OpJoin, Worker: "one", Capacity: 1, LeaseMs: 8000, Receipts: true, FinishMs: 300_000, Wake: []string{"question"}})
		if got := w.Jobs("app", "feed:a")[0].Reason; !strings.Contains(got, "question starts another") {
			t.Errorf("operators read %q, although a question would start a job", got)
		}
		check(unread)
		w.shows(want)
		w.must(Command{Op: OpWake, Channels: [][]byte{[]byte("feed:a")}})
		w.shows("running")
	}
}

func TestEveryRecordedStartEndsOnce(t *testing.T) {
	w := newSessionWorld(t)
	w.joinWith("one", Limits{})
	w.occupy("feed:a")
	w.must(Command{Op: OpRecord})
	w.end(OutcomeReleased) // its start was recorded, and that of its successor is not
	w.end(OutcomeReleased)
	w.recorded("released")
	w.must(Command{Op: OpRecord, Recorded: true})
	w.must(Command{Op: OpRecord, AppRemoved: true})
	w.must(Command{Op: OpRecord, Recorded: true}) // the app returns before the lease has expired
	w.end(OutcomeReleased)
	w.Reincarnate(w.nowMs)
	w.recorded("released app_removed restored")
}

// viewer keeps what JobStates has returned, and reads again only where the state reports a change.
type viewer struct {
	stale map[string]bool
	seen  map[string][]JobState
}

func (v *viewer) ChannelChanged(_, channel string) { v.stale[channel] = true }

func (v *viewer) AppChanged(string) { clear(v.seen) }

func (v *viewer) DelayChanged(string, string) {}

// TestRandomSessions checks G19 after every step, with all kinds of workers. A replica is reloaded from its snapshot now and then.
func TestRandomSessions(t *testing.T) {
	reasons := map[string]int{}
	for seed := range uint64(16) {
		var worlds [2]sessionWorld
		var histories [2]sessionHistory
		for i := range worlds {
			worlds[i] = newSessionWorld(t)
			worlds[i].level12 = seed%2 == 1
			worlds[i].must(Command{Op: OpCreate, Group: "h", Prefix: "feed:1"})
			histories[i] = sessionHistory{levelHistory{world: worlds[i].world, rng: rand.New(rand.NewPCG(seed, 11)), level: 11}}
		}
		w, v := worlds[0], &viewer{map[string]bool{}, map[string][]JobState{}}
		w.SetObserver(v)
		for step := range 500 {
			histories[0].step()
			histories[1].step()
			if replica := worlds[1]; step%20 == 0 {
				if !bytes.Equal(encode(w.State), encode(replica.State)) {
					t.Fatalf("seed %d: the replica has diverged", seed)
				}
				replica.State = reload(t, replica.State)
				replica.SetJournal(replica.journal)
			}
			if err := errors.Join(w.checkSessions(), v.check(w.State)); err != nil {
				t.Fatalf("G19: seed %d, step %d: %v", seed, step, err)
			}
		}
		for _, reason := range w.journal.reasons {
			reasons[reason]++
		}
	}
	want := []string{"failed", "finished", "max_attempts", "max_runtime", "released", "stopped", "vacated", "worker_lost"}
	if !slices.Equal(slices.Sorted(maps.Keys(reasons)), want) {
		t.Errorf("the histories have the reasons %v, want %v", reasons, want)
	}
}

const randomRuntimeMs = 60_000

// sessionHistory adds limits, stops and starts to a levelHistory.
type sessionHistory struct{ levelHistory }

func (h sessionHistory) step() {
	group, id, name := []string{"g", "h"}[h.rng.IntN(2)], fmt.Sprint("w", h.rng.IntN(4)), fmt.Sprint("feed:", h.rng.IntN(16))
	join := h.command(OpJoin, group, id)
	join.Limits, join.Recorded = Limits{MaxRuntimeMs: randomRuntimeMs, MaxAttempts: 2}, true
	h.must(join)
	if h.level12 {
		h.must(Command{Op: []Op{OpAbsent, OpPresent}[h.rng.IntN(2)], Group: group, Channels: [][]byte{[]byte(name)}})
	}
	if dice := h.rng.IntN(8); dice < 2 {
		_ = h.try(Command{Op: []Op{OpStop, OpStart}[dice], Group: group, Channel: []byte(name)}) // some are refused
	} else {
		h.levelHistory.step()
	}
	for _, g := range h.Groups("app") { // as the leader does
		if g.RetryMs != 0 && g.RetryMs <= h.nowMs {
			h.must(Command{Op: OpRetry, Group: g.ID})
		}
	}
}

func (w sessionWorld) checkSessions() error {
	held, unserved := 0, 0
	for _, g := range w.allGroups() {
		unserved += g.counts[Waiting] + g.counts[Backoff]
		for name, t := range g.tasks {
			_, occupied := w.occupied[name]
			state, running := g.jobState(t), t.Phase == Running || t.Phase == FinalRunning
			limited := t.worker != nil && t.worker.MaxRuntimeMs > 0 && t.kind() != finalRun && !w.journal.open[[2]string{g.ID, name}].Vacant
			switch {
			case limited && t.Ended == "" && w.nowMs-t.AssignedMs >= randomRuntimeMs:
				return fmt.Errorf("the job of %s exceeds its runtime: %+v", name, t.taskRecord)
			case running && state.State != JobRunning, state.State == JobRunning && t.worker == nil, occupied && state.Reason == ReasonVacant:
				return fmt.Errorf("%s is %v, but viewers see %+v", name, t.Phase, state)
			case occupied == (t.Phase.final() || t.Phase == Stopping):
				return fmt.Errorf("%s is %v, and occupied is %v", name, t.Phase, occupied)
			case t.worker != nil && g.Recorded && w.journal.open[[2]string{g.ID, name}].FencingToken != t.Token:
				return fmt.Errorf("the job of %s has no start", name)
			}
			if t.worker != nil && g.Recorded {
				held++
			}
		}
	}
	if unserved != len(w.unserved) {
		return fmt.Errorf("%d channels wait, but owners are asked about %d", unserved, len(w.unserved))
	}
	if held != len(w.journal.open) {
		return fmt.Errorf("%d jobs are held, but %d starts have no end", held, len(w.journal.open))
	}
	return nil
}

func (v *viewer) check(s *State) error {
	defer clear(v.stale)
	for i := range 16 {
		name := fmt.Sprint("feed:", i)
		states := s.JobStates("app", name)
		if seen, ok := v.seen[name]; ok && !v.stale[name] && !slices.Equal(seen, states) {
			return fmt.Errorf("%s has changed from %+v to %+v without a notification", name, seen, states)
		}
		v.seen[name] = states
	}
	return nil
}
