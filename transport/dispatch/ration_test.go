package dispatch

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch/target"
)

// TestLimitThatStaysRefusesFewBatches has targets that take fewer events than 100.
func TestLimitThatStaysRefusesFewBatches(t *testing.T) {
	for _, takes := range []int{1, 3, 49, 50, 60, 99} {
		r, refused := newRation(100), 0
		for range 100_000 {
			if r.now > takes {
				r.refused(r.now)
				refused++
			} else {
				r.accepted()
			}
		}
		if refused < 10 || refused > 30 {
			t.Errorf("a target that takes %d events refused %d batches", takes, refused)
		}
	}
}

// TestBatchesGrowAgain refuses some batches as too large, then none.
func TestBatchesGrowAgain(t *testing.T) {
	p, now := one()
	p.batch = newRation(100)
	seq := uint64(0)
	for i := range 1000 {
		for range 100 {
			seq++
			p.take(now, Event{Seq: seq, App: "demo", Channel: "a"})
		}
		now = now.Add(retryMax)
		lane, batch, ok := p.next(now)
		if !ok {
			t.Fatal("nothing to send")
		}
		if i < 4 {
			p.refused(now, lane, target.Rejection(target.TooLarge, "", nil, errors.New("answered 413")), 0.5)
			continue
		}
		if p.sent(now, lane); i == 4 && len(batch) != 6 || i == 999 && len(batch) != 100 {
			t.Errorf("batch %d has %d events", i, len(batch))
		}
	}
}

// TestTapBatchesGrowAgain has a target take small requests only, for a while.
func TestTapBatchesGrowAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := tapRule("all", SourceChannelMessage)
		r.Linger = time.Second // else the first requests have as many messages as were published by then
		w := newTapWorld(t, r)
		defer w.taps.Close()
		w.most, w.page = 50<<10, 100
		publish := func() {
			for i := range 60 {
				w.publish("room", fmt.Sprint(i, strings.Repeat(".", 10_000)))
			}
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
