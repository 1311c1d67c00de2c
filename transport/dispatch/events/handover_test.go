package events

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/dispatch"
)

// takeoverWorld is a cluster with one rule. Its target finishes abandoned requests, and accepts known events at once.
type takeoverWorld struct {
	t      *testing.T
	log    *fakeLog
	store  *parkedLog
	sink   *fakeSink
	target *diligent
	leader *Dispatcher
}

func newTakeoverWorld(t *testing.T, takes time.Duration) *takeoverWorld {
	w := &takeoverWorld{t: t, log: newFakeLog(), store: &parkedLog{Log: tablestest.New()}, sink: &fakeSink{}}
	w.log.dated = true
	w.target = &diligent{takes: takes, seen: map[string]bool{}, working: map[string]uint64{}}
	w.sink.set(func(r *http.Request, events []received) (*http.Response, error) {
		if strings.HasPrefix(events[0].Channel, "quick") {
			return reply(200, ""), nil
		}
		return w.target.answer(r, events)
	})
	w.elect()
	t.Cleanup(func() { time.Sleep(takes) }) // abandoned requests must end within the bubble
	return w
}

// elect replaces the leader without notice.
func (w *takeoverWorld) elect() {
	if w.leader != nil {
		w.leader.Close()
	}
	w.leader = build(w.t, Config{Log: w.log, Parked: w.store, Client: clientOf(deaf{w.sink}), Rules: []dispatch.Rule{rule()}})
	w.leader.Lead(true)
	synctest.Wait()
}

func (w *takeoverWorld) handOver() {
	resume := w.leader.HandOver(w.t.Context(), HandoverPatience)
	defer resume()
	w.elect()
}

// visit causes two events of a channel. The request of the first has been open for a time when it returns.
func (w *takeoverWorld) visit(open time.Duration) {
	w.log.occupy("chat:1")
	time.Sleep(open)
	w.log.occupy("chat:1")
}

// overtaken waits for all events, and returns how many the target began before an earlier one had finished.
func (w *takeoverWorld) overtaken() int {
	time.Sleep(5 * time.Minute)
	if s := w.leader.Status().Rules[0]; s.Cursor != s.Last {
		w.t.Errorf("not all events were delivered: %+v", s)
	}
	w.target.mu.Lock()
	defer w.target.mu.Unlock()
	return w.target.wrong
}

func (w *takeoverWorld) sent() uint64 { return w.leader.Status().Rules[0].Sent }

func TestHandoverWaitsForOpenRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTakeoverWorld(t, 3*time.Second)
		w.visit(500 * time.Millisecond)
		w.handOver()
		time.Sleep(3100 * time.Millisecond)
		if s := w.leader.Status().Rules[0]; s.Cursor != 2 || s.Sent != 1 {
			t.Errorf("the new leader must send only the second event, without a delay: %+v", s)
		}
		if n := w.overtaken(); n > 0 {
			t.Errorf("%d events overtook an open request", n)
		}
	})
}

// In a rolling restart, the second handover happens while the first leader's request is still running.
func TestHandoverRecordsRequestsThatStayOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTakeoverWorld(t, 50*time.Second)
		w.visit(100 * time.Millisecond)
		for range 2 {
			resume := w.leader.HandOver(t.Context(), HandoverPatience)
			w.log.occupy("quick")
			w.elect()
			resume()
			time.Sleep(time.Second)
			if w.sent() == 0 {
				t.Error("a channel without an open request has to wait")
			}
		}
		if n := w.overtaken(); n > 0 {
			t.Errorf("%d events overtook an open request", n)
		}
	})
}

// A stuck request holds back the cursor, so the next leader would repeat all events that were accepted after it.
func TestHandoverDoesNotRepeatEventsBehindAStuckRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTakeoverWorld(t, 50*time.Second)
		w.visit(100 * time.Millisecond)
		for range 100 {
			w.log.occupy("quick")
			time.Sleep(100 * time.Millisecond)
		}
		w.handOver()
		if n := w.overtaken(); n > 0 {
			t.Errorf("%d events overtook an open request", n)
		}
		if s := w.leader.Status().Rules[0]; s.Sent != 2 || s.ParkedChannels > 0 {
			t.Errorf("the new leader must send only the two events of the stuck channel: %+v", s)
		}
	})
}

func TestDeliveriesResumeAfterAFailedHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTakeoverWorld(t, 0)
		resume := w.leader.HandOver(t.Context(), HandoverPatience)
		w.log.occupy("chat:1")
		time.Sleep(time.Second)
		paused := w.sent()
		resume()
		time.Sleep(time.Second)
		if paused != 0 || w.sent() != 1 {
			t.Errorf("%d events were sent during the handover, and %d after it", paused, w.sent())
		}
	})
}

func TestSuccessorWaitsForASlowTarget(t *testing.T) {
	for name, interrupt := range map[string]func(*takeoverWorld){
		"crash": (*takeoverWorld).elect,
		"rule change": func(w *takeoverWorld) {
			changed := rule()
			changed.Lanes = 4
			if err := w.leader.Replace("demo", []dispatch.Rule{changed}); err != nil {
				w.t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTakeoverWorld(t, 10*time.Second)
				w.log.occupy("earlier")
				time.Sleep(30 * time.Second)
				w.visit(100 * time.Millisecond)
				interrupt(w)
				if n := w.overtaken(); n > 0 {
					t.Errorf("%d events overtook an open request", n)
				}
			})
		})
	}
}

func TestSuccessorDoesNotWaitWithoutReason(t *testing.T) {
	for name, c := range map[string]struct {
		takes, pause time.Duration
		recovers     bool
	}{
		"fast target":          {takes: 900 * time.Millisecond, pause: time.Second},
		"slow a long time ago": {takes: 10 * time.Second, pause: 3 * time.Minute},
		"fast again":           {takes: 10 * time.Second, pause: 16 * time.Second, recovers: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTakeoverWorld(t, c.takes)
				w.log.occupy("chat:1")
				time.Sleep(c.pause)
				if c.recovers {
					w.log.occupy("quick")
					time.Sleep(time.Second)
				}
				w.leader.Close()
				w.log.occupy("quick")
				w.elect()
				time.Sleep(100 * time.Millisecond)
				if w.sent() != 1 {
					t.Error("the new leader waits")
				}
			})
		})
	}
}

func TestStatusNamesASlowTargetAsTheBottleneck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTakeoverWorld(t, 2*time.Second)
		w.log.occupy(names(6000)...)
		time.Sleep(17 * time.Second)
		s := w.leader.Status().Rules[0]
		const want = "the target is the bottleneck: responses take 2.00 s, and the oldest event has waited 17 s"
		if state, detail := s.State(); state != dispatch.StateDegraded || detail != want {
			t.Errorf("the rule is %s: %s", state, detail)
		}
		time.Sleep(time.Minute)
		if s := w.leader.Status().Rules[0]; s.Bottleneck || !s.Settled() {
			t.Errorf("after the backlog: %+v", s)
		}
	})
}

// The window would otherwise fill up behind the request, and stop the rule until its deadline.
func TestABusyRuleReadsPastAStuckRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTakeoverWorld(t, 50*time.Second)
		w.log.occupy("chat:1")
		for range 20 {
			time.Sleep(time.Second)
			for range 500 {
				w.log.occupy("quick")
			}
		}
		time.Sleep(time.Second)
		if w.sent() != 10_000 {
			t.Errorf("%d of 10000 events have passed the stuck request", w.sent())
		}
		if s := w.leader.Status().Rules[0]; s.Bottleneck {
			t.Errorf("one stuck request makes the target the bottleneck: %+v", s)
		}
		w.overtaken()
		if s := w.leader.Status().Rules[0]; s.Sent != 10_001 || s.ParkedChannels > 0 {
			t.Errorf("after its response: %+v", s)
		}
	})
}
