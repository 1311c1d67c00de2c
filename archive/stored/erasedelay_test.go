package stored

import (
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/archive"
	"innkeeper/channel"
)

func TestLowerLimitsWaitForTheDelay(t *testing.T) {
	type limits = channel.Persist
	long, short, few := limits{Age: time.Hour}, limits{Age: time.Minute}, limits{Count: 5}
	var r retention
	for _, step := range []struct {
		nowMs     int64
		set, kept limits
	}{
		{0, short, short}, {1, long, long}, // higher limits apply immediately
		{2, short, long}, {11, short, long}, {11, long, long}, // a revert
		{20, short, long}, {30, short, short},
		{40, few, limits{Age: unlimitedAge}}, {41, short, limits{Age: unlimitedAge}}, {51, short, short}, // another kind of limit
		{60, long, long}, {61, limits{}, long}, {62, short, long}, // removed, and added again
		{63, limits{}, long}, {73, limits{}, short}, {83, limits{}, limits{}},
		{100, long, long}, {101, limits{}, long}, {200, limits{}, long}, {201, short, long}, {211, short, short}, // from 100 on, it has messages
	} {
		r = r.next(step.set, step.nowMs, 10*time.Millisecond, step.nowMs >= 100)
		if r.Kept != step.kept {
			t.Fatalf("%+v: got %+v", step, r)
		}
	}
}

func TestCompletedDelayIsNotRenewedByAnotherNode(t *testing.T) {
	const delay = 10 * time.Millisecond
	short := channel.Persist{Age: time.Minute}
	waiting := retention{}.adopt(hour, 100, delay).next(short, 100, delay, true)
	ended := waiting.next(short, 110, delay, true)
	if waiting.Kept != hour || ended.Kept != short || waiting.adopt(hour, 105, delay) != waiting || ended.adopt(hour, 115, delay) != ended {
		t.Errorf("during the delay: %+v; after it: %+v", waiting, ended)
	}
	if later := ended.adopt(hour, 2*endedFor.Milliseconds(), delay); later.Kept != hour {
		t.Errorf("two days later: %+v", later)
	}
}

// Node a stores messages for an hour without recording that limit, as version 0.6 does. The node under test never sees that configuration.
func TestDelayFollowsFromStoredLimits(t *testing.T) {
	short := channel.Persist{Age: time.Second}
	for name, c := range map[string]struct {
		node    string
		atStart channel.Persist
	}{
		"upgraded after the removal": {node: "a"}, "upgraded with lower limits": {"a", short},
		"joined after the removal": {node: "b"}, "joined during the delay": {"b", short},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.start("a")
			defer w.stop("a")
			w.joins("a", 0)
			w.publish(1, 3, "a")
			if c.node == "a" {
				w.stop("a")
			} else {
				defer w.stop("b")
			}
			var limits atomic.Pointer[channel.Persist]
			var delay atomic.Int64
			limits.Store(&c.atStart)
			delay.Store(int64(time.Hour))
			config := w.config(c.node)
			config.Persist = func(string, string) channel.Persist { return *limits.Load() }
			config.EraseDelay = func() time.Duration { return time.Duration(delay.Load()) }
			m := w.open(config)
			m.Prepare(hour)
			confirm := func() { m.SetBounds(map[string]Bounds{"demo": {"chat": *limits.Load()}}) }
			confirm()
			if c.node == "b" {
				w.joins("b", 4, "a")
				w.whole("1 2 3", 0, "b")
				confirm()
			}

			limits.Store(&short)
			w.await("a write that precedes SetBounds", func(done func()) { m.Write(lobby, short, nil, done) })
			confirm()
			pending := 0
			m.PendingErasures(func(string, string, time.Time) { pending++ })
			stored, err := m.store.Load().Limits()
			if err != nil || pending != 1 || !stored["demo"][archive.Keep{Age: time.Hour, Group: "chat"}] {
				t.Fatalf("%d pending erasures, limits on disk %v, error %v", pending, stored, err)
			}
			w.eventually("kept messages", func() bool { return w.read(c.node, channel.StoredRange{}, 0) == "1 2 3" })

			delay.Store(0)
			confirm()
			w.eventually("erasure after the delay", func() bool { return m.usage(lobby).Count == 0 })
		})
	}
}
