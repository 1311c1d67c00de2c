package channel

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/history"
)

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // pools are emptied by the second one
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// TestFootprintMatchesTheHeap keeps the estimates close enough for a budget. The guard of the process absorbs the rest.
func TestFootprintMatchesTheHeap(t *testing.T) {
	stream := Stream{Size: 100, TTL: time.Hour}
	for _, c := range []struct {
		channels, messages, size int
		stream                   Stream
	}{{20, 500, 100, Stream{}}, {20, 100, 1000, Stream{}}, {5, 10, 60_000, Stream{}}, {2000, 1, 100, Stream{}}, {50, 100, 100, stream}, {2000, 0, 0, stream}} {
		before, estimate := liveHeap(), int64(0)
		channels := make([]*activation, c.channels)
		profile := &Profile{Settings: Settings{Retention: time.Minute, Stream: c.stream}, Series: "series"}
		for i := range channels {
			a, now := &activation{state: NewState("app", fmt.Sprint("room:", i), profile, Stamp{})}, Moment{Since: 1, UnixMs: 1_700_000_000_000, Leased: true}
			a.state.Step(now, Input{Kind: InHistory, History: &frame.History{ByOffset: &frame.OffsetQuery{}}}, nil) // begins the epoch
			for n := range c.messages {
				message := frame.Message{Kind: frame.StringData, Data: bytes.Repeat([]byte("x"), c.size)}
				a.state.Step(now, Input{Kind: InPublish, Publish: &frame.Publish{ID: fmt.Sprint("connection-1:", n), Messages: []frame.Message{message}}}, nil)
			}
			channels[i], estimate = a, estimate+a.state.Footprint().Bytes()
		}
		ratio := float64(estimate) / float64(liveHeap()-before)
		if t.Logf("%+v: %.2f", c, ratio); ratio < 0.7 || ratio > 1.3 {
			t.Errorf("%+v: the estimate is %.2f times the heap", c, ratio)
		}
		runtime.KeepAlive(channels)
	}
}

func TestOnlyAClosedStreamWithoutMessagesIsIdle(t *testing.T) {
	st := newStreamStand(t, Stream{Size: 5, TTL: time.Hour, MetaTTL: 24 * time.Hour})
	expect := func(when string, want history.Idle) {
		t.Helper()
		if got := st.s.Footprint().Idle(); got != want {
			t.Errorf("%s: the class is %d, want %d", when, got, want)
		}
	}
	expect("at first", history.NotIdle)
	st.byOffset(frame.OffsetQuery{})
	expect("with a new epoch", history.IdleUnused)
	st.put(frame.Publish{}, "a")
	expect("while it is open", history.NotIdle)
	st.pass(30 * time.Minute)
	expect("while it has a message", history.NotIdle)
	st.pass(time.Hour)
	expect("after the message has expired", history.IdleExpired)
}

func TestAStreamWithOnlyPresenceEventsIsIdle(t *testing.T) {
	st := newStreamStand(t, Stream{Size: 5, TTL: time.Hour})
	st.byOffset(frame.OffsetQuery{})
	st.s.Step(st.now, changes(gwA, 0, frame.Enter, "alice"), nil)
	entered := st.s.History().Bounds().Last
	st.s.Step(st.now, changes(gwA, 1, frame.Leave, "alice"), nil)
	h := st.s.History()
	if len(st.entries()) != 3 || h.Idle() != history.IdleExpired {
		t.Errorf("with %d entries, the class is %d, want %d", len(st.entries()), h.Idle(), history.IdleExpired)
	}
	if !awaitsRule(TapHistory, h.Entries(entered)) || awaitsRule(TapHistory, h.Entries(st.s.History().Bounds().Last)) || awaitsRule(TapOccupancy, h.Entries(entered)) {
		t.Error("only a rule that has not delivered the leave should keep the events")
	}
	if st.put(frame.Publish{SkipHistory: true}, "a"); h.Idle() != history.NotIdle {
		t.Errorf("with a message outside the stream, the class is %d", h.Idle())
	}
}

func TestRetentionFollowsLargeMessages(t *testing.T) {
	st := newStreamStand(t, Stream{Size: 30, TTL: time.Hour})
	for range 30 {
		st.put(frame.Publish{Messages: []frame.Message{{Kind: frame.StringData, Data: make([]byte, 1<<20)}}})
	}
	if n := len(st.entries()); n != historyLarge {
		t.Errorf("the history has %d messages, want %d", n, historyLarge)
	}
	if r := st.byOffset(frame.OffsetQuery{Since: true, Limit: 1}); !r.Complete {
		t.Error("the stream has lost its first messages")
	}
}
