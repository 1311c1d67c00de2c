package standing

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/errcode"
)

// ended reports whether a context has ended because the node is cut off.
func ended(ctx context.Context) bool {
	synctest.Wait()
	return ctx.Err() != nil && Ended(ctx) != nil
}

// TestWatchEndsWhatWaits: requests outlive a lease that comes back soon. Otherwise those that wait end together, and those
// that follow at once, until there is a lease again.
func TestWatchEndsWhatWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWatch()
		early, cancel := w.Context(t.Context())
		defer cancel()
		w.Set(true)
		w.Set(false)
		time.Sleep(Patience - 1)
		w.Set(true)
		time.Sleep(time.Hour)
		if ended(early) || w.Refusal() != nil {
			t.Error("a short loss ended a request")
		}
		w.Set(false)
		time.Sleep(Patience / 2)
		w.Set(false) // says nothing new
		during, cancel2 := w.Context(t.Context())
		defer cancel2()
		time.Sleep(Patience/2 - 1)
		if ended(early) || ended(during) {
			t.Error("ended too early")
		}
		time.Sleep(time.Nanosecond)
		if !ended(early) || !ended(during) || w.Refusal() == nil {
			t.Error("a request goes on although the node is cut off")
		}
		late, cancel3 := w.Context(t.Context())
		defer cancel3()
		if !ended(late) {
			t.Error("a request of a node that is cut off waits")
		}
		w.Set(true)
		again, cancel4 := w.Context(t.Context())
		if ended(again) || w.Refusal() != nil {
			t.Error("requests end although the lease is back")
		}
		cancel4()
		if again.Err() == nil || Ended(again) != nil {
			t.Error("a request that was done counts as cut off")
		}
	})
}

func TestExplain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWatch()
		ctx, cancel := w.Context(t.Context())
		defer cancel()
		slow, bad := errcode.New(errcode.Timeout), errcode.New(errcode.BadBody)
		if Explain(ctx, slow) != slow || Explain(ctx, nil) != nil {
			t.Error("an error is changed while the node is in touch")
		}
		w.Set(true)
		w.Set(false)
		time.Sleep(Patience)
		synctest.Wait()
		if got := Explain(ctx, slow); got.StatusCode != http.StatusServiceUnavailable || got.Code != errcode.Timeout {
			t.Errorf("got %v", got)
		}
		if Explain(ctx, bad) != bad || Explain(ctx, nil) != nil {
			t.Error("a client's own error, or none, is changed")
		}
	})
}

func TestNilWatch(t *testing.T) {
	var w *Watch
	ctx, cancel := w.Context(t.Context())
	defer cancel()
	if ctx != t.Context() || w.Refusal() != nil {
		t.Error("it does something")
	}
}

// TestLeaseBackAtTheLastMoment: a lease that comes back just when requests are about to be ended is held.
func TestLeaseBackAtTheLastMoment(t *testing.T) {
	for range 2000 {
		synctest.Test(t, func(t *testing.T) {
			w := NewWatch()
			w.Set(true)
			w.Set(false)
			time.Sleep(Patience)
			w.Set(true)
			synctest.Wait()
			if w.Refusal() != nil {
				t.Fatal("requests are refused although the lease is held")
			}
		})
	}
}
