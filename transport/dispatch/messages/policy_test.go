package messages

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
)

func TestTapBatchesThatAreTooLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTapWorld(t, tapRule("all", dispatch.SourceChannelMessage))
		defer w.taps.Close()
		w.most, w.page = 100<<10, 100
		w.together(func() {
			for i := range 50 {
				w.publish("room", fmt.Sprint(i, strings.Repeat(".", 10_000)))
			}
		})
		rest(time.Minute)
		if got := w.texts("/all"); len(got) != 50 || !strings.HasPrefix(got[49], "49.") {
			t.Errorf("told %d messages", len(got))
		}
		if s := w.taps.Status()[0]; s.Failures > 3 {
			t.Errorf("status = %+v", s)
		}
	})
}

// Rules that the owners of channels serve keep to pauses as well.
func TestTapsHeedPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTapWorld(t, tapRule("all", dispatch.SourceChannelMessage))
		defer w.taps.Close()
		w.status, w.header = http.StatusGone, http.Header{}
		w.publish("room", "a")
		rest(50 * time.Second)
		w.publish("room", "b")
		if s := w.taps.Status()[0]; !s.Paused || s.Attempts != 1 {
			t.Errorf("status = %+v", s)
		}
		w.mu.Lock()
		w.status, w.header = http.StatusTooManyRequests, http.Header{"Retry-After": {"30"}}
		w.mu.Unlock()
		rest(20 * time.Second)
		if s := w.taps.Status()[0]; s.Paused || s.Attempts != 2 || s.NextTry.IsZero() {
			t.Errorf("status = %+v", s)
		}
		w.mu.Lock()
		w.status = 0
		w.mu.Unlock()
		rest(30 * time.Second)
		if got := strings.Join(w.texts("/all"), " "); got != "a b" {
			t.Errorf("told %q", got)
		}
	})
}

// A new owner of a channel lets a slow target finish what the one before may have been telling. Everything else is told at once.
func TestSlowTapAwaitsTheOwnerBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := tapRule("slow", dispatch.SourceChannelMessage)
		slow.Timeout = dispatch.MaxTimeout
		w := newTapWorld(t, slow, tapRule("quick", dispatch.SourceChannelMessage))
		defer w.taps.Close()
		w.owed = true
		w.publish("inherited", "a")
		w.owed = false
		rest(10 * time.Second)
		w.publish("inherited", "b")
		rest(time.Second) // channels have no order among each other
		w.publish("new", "c")
		rest(time.Second)
		if got := fmt.Sprint(w.texts("/slow"), w.texts("/quick")); got != "[c] [a b c]" {
			t.Errorf("told at first %v", got)
		}
		rest(dispatch.MaxTimeout)
		if got := fmt.Sprint(w.texts("/slow")); got != "[c a b]" {
			t.Errorf("told %v", got)
		}
	})
}

// A message rule whose target needs 20 s works as well.
func TestSlowTap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := tapRule("slow", dispatch.SourceChannelMessage)
		slow.Timeout, slow.Batch = dispatch.MaxTimeout, 2
		w := newTapWorld(t, slow)
		defer w.taps.Close()
		w.slow["/slow"] = 20 * time.Second
		for i := range 7 {
			w.publish("room", fmt.Sprint(i))
		}
		rest(5 * time.Minute)
		if got := fmt.Sprint(w.texts("/slow")); got != "[0 1 2 3 4 5 6]" {
			t.Errorf("told %v", got)
		}
		if s := w.taps.Status()[0]; s.Failures > 0 {
			t.Errorf("status = %+v", s)
		}
	})
}

// TestTapBatchesGrowAgain has a target take small requests only, for a while.
func TestTapBatchesGrowAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := tapRule("all", dispatch.SourceChannelMessage)
		r.Linger = time.Second // else the first requests have as many messages as were published by then
		w := newTapWorld(t, r)
		defer w.taps.Close()
		w.most, w.page = 50<<10, 100
		publish := func() {
			w.together(func() {
				for i := range 60 {
					w.publish("room", fmt.Sprint(i, strings.Repeat(".", 10_000)))
				}
			})
			rest(time.Minute)
		}
		publish()
		w.mu.Lock()
		w.most = 0
		w.mu.Unlock()
		for range 50 {
			publish()
		}
		w.mu.Lock()
		w.requests = nil
		w.mu.Unlock()
		publish()
		if n := len(w.requests); n > 8 {
			t.Errorf("60 messages of 10 kB take %d requests", n)
		}
		if s := w.taps.Status()[0]; s.Failures > 6 {
			t.Errorf("status %+v", s)
		}
	})
}
