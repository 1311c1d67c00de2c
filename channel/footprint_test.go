package channel

import (
	"testing"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/history"
)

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
	st.s.Step(st.now, changes(gwA, 1, frame.Leave, "alice"), nil)
	h := st.s.History()
	if len(st.entries()) != 3 || h.Idle() != history.IdleExpired {
		t.Errorf("with %d entries, the class is %d, want %d", len(st.entries()), h.Idle(), history.IdleExpired)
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
