package messages

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/health"
)

// TestRefusedMessageHoldsItsChannelAlone has a target that refuses each request with one message: the other channels go on at once, whether
// they wait beside it or come later. When the target takes it, nothing is missing.
func TestRefusedMessageHoldsItsChannelAlone(t *testing.T) {
	for _, status := range []int{http.StatusInternalServerError, http.StatusUnprocessableEntity} {
		synctest.Test(t, func(t *testing.T) {
			w := newTapWorld(t, tapRule("all", dispatch.SourceChannelMessage))
			defer w.taps.Close()
			w.bad, w.badAs = "poison", status
			told := func(text string) bool { return slices.Contains(w.texts("/all"), text) }
			w.together(func() {
				for i := range 30 {
					if i == 10 {
						w.publish("bad", "poison")
					}
					w.publish(fmt.Sprint("room", i), fmt.Sprint("a", i))
				}
			})
			rest(2 * time.Second)
			for i := range 30 {
				if !told(fmt.Sprint("a", i)) {
					t.Errorf("%d: a%d waits for another channel", status, i)
				}
			}
			w.publish("bad", "behind")
			for i := range 30 {
				rest(7 * time.Second)
				w.publish("room0", fmt.Sprint("b", i))
				rest(200 * time.Millisecond)
				if !told(fmt.Sprint("b", i)) {
					t.Errorf("%d: b%d waits for another channel", status, i)
				}
			}
			if s := w.taps.Status()[0]; s.Failures > 40 || !s.InBackoff {
				t.Errorf("%d: status %+v", status, s)
			}
			w.mu.Lock()
			w.bad = ""
			w.mu.Unlock()
			rest(health.RetryMax + time.Second)
			if got := w.texts("/all"); !slices.Equal(got[len(got)-2:], []string{"poison", "behind"}) {
				t.Errorf("%d: at last %v", status, got)
			}
		})
	}
}

// TestTargetThatIsDownIsLeftAlone has many channels wait for a target that rejects everything. Each new channel is tried at once, and
// the others share one backoff.
func TestTargetThatIsDownIsLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTapWorld(t, tapRule("all", dispatch.SourceChannelMessage))
		defer w.taps.Close()
		w.status = http.StatusInternalServerError
		for i := range 300 {
			w.publish(fmt.Sprint("room", i), fmt.Sprint(i))
			rest(time.Second)
		}
		if s := w.taps.Status()[0]; s.Attempts > 3*300 {
			t.Errorf("%d requests in 5 minutes", s.Attempts)
		}
		w.mu.Lock()
		w.status = 0
		w.mu.Unlock()
		rest(health.RetryMax + 2*time.Second)
		if got := len(w.texts("/all")); got != 300 {
			t.Errorf("told %d", got)
		}
	})
}

// TestNothingSentIsNothingAccepted has a target down while members enter another channel, of which a rule about messages has nothing to send.
func TestNothingSentIsNothingAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTapWorld(t, tapRule("all", dispatch.SourceChannelMessage))
		defer w.taps.Close()
		w.status = http.StatusInternalServerError
		w.publish("room", "a")
		for range 300 {
			w.publish("other", "")
			rest(time.Second)
		}
		if s := w.taps.Status()[0]; s.Attempts > 40 || !s.InBackoff || len(w.reports) != 1 {
			t.Errorf("complaints %q, status %+v", w.reports, s)
		}
		w.mu.Lock()
		w.status = 0
		w.mu.Unlock()
		rest(health.RetryMax)
		if s := w.taps.Status()[0]; s.InBackoff || len(w.reports) != 2 || w.reports[1] != "<nil>" {
			t.Errorf("at last complaints %q, status %+v", w.reports, s)
		}
	})
}

// TestRuleThatIsEditedWhileItFails gives up a request: its target has accepted nothing.
func TestRuleThatIsEditedWhileItFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTapWorld(t, tapRule("all", dispatch.SourceChannelMessage))
		defer w.taps.Close()
		w.refuse["/all"] = 1
		w.publish("room", "a")
		rest(10 * time.Millisecond)
		w.mu.Lock()
		w.slow["/all"] = time.Second
		w.mu.Unlock()
		rest(200 * time.Millisecond)
		if s := w.taps.Status()[0]; s.InFlight != 1 {
			t.Fatalf("no request to give up: %+v", s)
		}
		if err := w.taps.Replace("demo", nil); err != nil {
			t.Fatal(err)
		}
		rest(2 * time.Second)
		if len(w.reports) != 1 {
			t.Errorf("complaints %q", w.reports)
		}
	})
}

// TestGapThatIsAlwaysRefused has a backend fail on an item that it does not know: it receives the messages that follow.
func TestGapThatIsAlwaysRefused(t *testing.T) {
	for single, timeout := range map[bool]time.Duration{false: dispatch.DefaultTimeout, true: dispatch.MaxTimeout} {
		synctest.Test(t, func(t *testing.T) {
			r := tapRule("all", dispatch.SourceChannelMessage)
			r.Ably.Single, r.Timeout = single, timeout
			w := newTapWorld(t, r)
			defer w.taps.Close()
			w.publish("room", "first")
			rest(time.Second)
			w.mu.Lock()
			w.bad, w.badAs = "expires", http.StatusInternalServerError
			w.mu.Unlock()
			w.publish("room", "expires")
			rest(time.Second)
			w.mu.Lock()
			w.from["room"], w.bad = 2, `"after"` // which only gaps have
			w.mu.Unlock()
			w.publish("room", "later")
			rest(time.Minute)
			w.publish("room", "last")
			rest(time.Second)
			var got []string
			for _, r := range w.requests {
				for _, text := range []string{"first", "later", "last"} {
					if strings.Contains(r.body, `"`+text+`"`) {
						got = append(got, text)
					}
				}
			}
			if fmt.Sprint(got) != "[first later last]" {
				t.Errorf("single %v: accepted %v", single, got)
			}
			if s := w.taps.Status()[0]; s.Skipped != 1 || s.Gaps != 0 || s.InBackoff {
				t.Errorf("single %v: status %+v", single, s)
			}
		})
	}
}
