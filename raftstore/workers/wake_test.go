package workers

import "testing"

const wokenChannel = "feed:a"

// newWokenWorld has a job for a question on a vacant channel, on a worker whose handler has not read yet.
func newWokenWorld(t *testing.T) *world {
	w := newReadingWorld(t)
	w.must(Command{Op: OpJoin, Worker: "one", Capacity: 3, LeaseMs: 8000, Receipts: true, FinishMs: testFinishMs, Wake: []string{"question"}})
	w.must(Command{Op: OpWake, Channels: [][]byte{[]byte(wokenChannel)}})
	return w
}

// failedBeforeLoop is what the libraries report for a handler that has never read.
var failedBeforeLoop = Release{Outcome: OutcomeFailed, Settled: true}

func TestQuestionOutlastsAFailingHandler(t *testing.T) {
	w := newWokenWorld(t)
	for _, unread := range []string{"serial", "serial", ""} { // the question expires during the third round
		for range MaxFinalAttempts {
			w.endReading(wokenChannel, "final_running one", failedBeforeLoop, false)
			w.nowMs += maxBackoff.Milliseconds()
			w.must(Command{Op: OpRetry})
		}
		w.State = reload(t, w.State)
		checks := w.Checks("app", "g", 1)
		if len(checks) == 0 {
			t.Fatal("G15: the channel was dropped without a check for unread questions")
		}
		w.must(Command{Op: OpChecked, Results: []CheckResult{{Channel: []byte(wokenChannel), Token: checks[0].Token, Unread: unread}}})
	}
	w.expect(wokenChannel, "none")
	if g, _ := w.Group("app", "g"); g.Failed != 3*MaxFinalAttempts || g.FailedSaves != 0 {
		t.Errorf("got %+v", g)
	}
}

func TestFailedWakeIsNoFailedSave(t *testing.T) {
	w := newWokenWorld(t)
	one, _, _ := w.Worker("app", "g", "one")
	r := failedBeforeLoop
	r.Token = w.expect(wokenChannel, "final_running one").Token
	p, err := w.Prepare(&Command{Op: OpUpdate, App: "app", Group: "g", Worker: one.ID, Session: one.Session, FinishMs: testFinishMs, Releases: []Release{r}})
	if err != nil || len(p.FailedSaves) > 0 {
		t.Errorf("got %+v, %v", p, err)
	}
}
