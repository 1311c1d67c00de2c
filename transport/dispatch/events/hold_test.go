package events

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/health"
	"innkeeper/transport/dispatch/target"
)

// A target that asks for a pause gets it, from all lanes; then one request asks whether it is over.
func TestRetryAfterIsHeeded(t *testing.T) {
	for name, test := range map[string]struct {
		status int
		after  func() string
		want   time.Duration
	}{
		"seconds":                  {429, func() string { return "90" }, 90 * time.Second},
		"date":                     {503, func() string { return time.Now().Add(90 * time.Second).UTC().Format(http.TimeFormat) }, 90 * time.Second},
		"shorter than the backoff": {429, func() string { return "1" }, time.Second},
		"too long":                 {503, func() string { return "86400" }, health.MaxEventPause},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log, sink := newFakeLog(), &fakeSink{}
				sink.set(func(r *http.Request, e []received) (*http.Response, error) {
					return answerWith(test.status, "", "Retry-After", test.after())(r, e)
				})
				d := start(t, log, sink, rule())
				last := log.occupy(names(50)...)
				time.Sleep(test.want / 2)
				synctest.Wait()
				first := sink.count()
				if s := d.Status().Rules[0]; first > 8 || s.NextTry.IsZero() || s.Paused {
					t.Errorf("%d requests at first, status %+v", first, s)
				}
				for i := range 5 { // it still refuses
					time.Sleep(test.want)
					synctest.Wait()
					if n := sink.count(); n != first+i+1 {
						t.Fatalf("%d requests after %d pauses, want %d", n, i+1, first+i+1)
					}
				}
				sink.set(nil)
				time.Sleep(test.want + time.Second)
				if s := d.Status().Rules[0]; s.Cursor != last || !s.NextTry.IsZero() {
					t.Errorf("status = %+v", s)
				}
				expectOnce(t, sink.take(), last)
			})
		})
	}
}

// A channel whose events are always refused with a pause slows the others down, and does not keep them.
func TestPauseOfOneChannelLeavesTheOthersTheirTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, sink := newFakeLog(), &fakeSink{}
		sink.set(func(r *http.Request, events []received) (*http.Response, error) {
			if slices.ContainsFunc(events, func(e received) bool { return e.Channel == "chat:0" }) {
				return answerWith(503, "", "Retry-After", "1")(r, events)
			}
			return reply(200, ""), nil
		})
		r := rule()
		r.Batch = 1
		start(t, log, sink, r)
		log.occupy(names(50)...)
		time.Sleep(5 * time.Minute)
		const others = 49
		if got := len(sink.take()); got < others {
			t.Errorf("%d events accepted, want %d", got, others)
		}
	})
}

// 410 Gone pauses a rule: all can see it, nothing is lost, the next leader learns of it with one request, and a replay ends it.
func TestGonePausesTheRule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, sink, said := newFakeLog(), &fakeSink{}, &bytes.Buffer{}
		sink.set(always(410, "no such endpoint"))
		node := func() *Dispatcher {
			return build(t, Config{Log: log, Client: clientOf(sink), Rules: []dispatch.Rule{rule()}, Logger: slog.New(slog.NewTextHandler(said, nil))})
		}
		old, next := node(), node()
		old.Lead(true)
		log.occupy("chat:1")
		time.Sleep(time.Minute)
		log.occupy(names(100)...)
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := sink.count(); n != 1 {
			t.Errorf("%d requests to a target that is gone, want 1", n)
		}
		if s := old.Status().Rules[0]; !s.Paused || !strings.Contains(s.LastError, `answered 410 Gone, which pauses the rule: "no such endpoint"`) {
			t.Errorf("status = %+v", s)
		}
		if !strings.Contains(said.String(), "rule paused because") || !strings.Contains(said.String(), "from=1") {
			t.Errorf("the log says %s", said)
		}
		old.Lead(false)
		next.Lead(true)
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := sink.count(); n > 1+8 || !next.Status().Rules[0].Paused || old.Status().Rules[0].Paused {
			t.Errorf("%d requests in all; the next leader says %+v, the old one %+v", n, next.Status().Rules[0], old.Status().Rules[0])
		}
		sink.set(nil)
		if err := next.Replay(t.Context(), "demo", "state", 1); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if s := next.Status().Rules[0]; s.Paused || s.Cursor != 101 {
			t.Errorf("switched on again: %+v", s)
		}
		expectOnce(t, sink.take(), 101)
	})
}

// What only a change of the rule can mend is in the log, also when the target failed in another way before.
func TestTheLogSaysWhatToChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		said := &bytes.Buffer{}
		logger := slog.New(slog.NewTextHandler(said, nil))
		log, sink := newFakeLog(), &fakeSink{}
		sink.set(always(503, ""))
		d := build(t, Config{Log: log, Client: clientOf(sink), Rules: []dispatch.Rule{rule()}, Logger: logger})
		d.Lead(true)
		log.occupy("chat:1")
		time.Sleep(time.Minute)
		sink.set(answerWith(301, "", "Location", "https://new.test/"))
		time.Sleep(time.Hour)
		synctest.Wait()
		if n := strings.Count(said.String(), "https://new.test/"); n != 1 {
			t.Errorf("the log says %d times where the target is: %s", n, said)
		}
	})
}

// A paused rule recovers by itself when its target is back.
func TestGoneTargetThatComesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, sink := newFakeLog(), &fakeSink{}
		sink.set(always(410, ""))
		d := start(t, log, sink, rule())
		last := log.occupy(names(100)...)
		time.Sleep(time.Second)
		sink.set(nil)
		time.Sleep(health.MaxEventPause)
		if s := d.Status().Rules[0]; s.Paused || s.Cursor != last {
			t.Errorf("status = %+v", s)
		}
	})
}

func TestPausesAndConnectionFailuresParkNoChannel(t *testing.T) {
	unreachable := func(*http.Request, []received) (*http.Response, error) {
		return nil, &target.DialError{Err: errors.New("connection refused")}
	}
	for name, c := range map[string]struct {
		fail   func(*http.Request, []received) (*http.Response, error)
		parked int
	}{
		"400 with Retry-After":    {answerWith(400, "", "Retry-After", "1"), 0},
		"503 with Retry-After":    {answerWith(503, "", "Retry-After", "1"), 0},
		"no connection":           {unreachable, 0},
		"503 without Retry-After": {answerWith(503, ""), 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newParkingWorld(t, 0, func(r *dispatch.Rule) { r.Batch = 1 })
				defer w.leader.Close()
				w.sink.set(func(r *http.Request, events []received) (*http.Response, error) {
					if slices.ContainsFunc(events, func(e received) bool { return e.Channel == "bad" }) {
						return c.fail(r, events)
					}
					return reply(200, ""), nil
				})
				w.log.occupy("bad")
				for range 15 {
					w.log.occupy("good")
					rest(30 * time.Second)
				}
				if s := w.status(); s.ParkedChannels != c.parked || s.Sent == 0 {
					t.Errorf("want %d parked channels and some accepted events, but the status is %+v", c.parked, s)
				}
			})
		})
	}
}
