package backend

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestStoredStates(t *testing.T) {
	e := Event{ID: "aa-7", Seq: 7, Type: "occupied", Channel: "a, b\x00ü", TimeMs: 5}
	state, _ := channelState{}.advance(e, true)
	if got := parseState(state.String()).occupancy; got != (occupancy{e.Channel, 7, 5}) {
		t.Errorf("%q reads back as %+v", state, got)
	}
	if got := parseState("bb-8 " + state.String()).String(); got != "bb-8 aa-7" {
		t.Errorf("after an update by version 0.6, the state is %q", got)
	}
	log := history{seq: 9, id: "aa-9", ends: map[string]uint64{"aa": 9}}
	if next, repeated := log.step(parseState("aa-7"), state.occupancy, time.Time{}); repeated.Type != "" || !next.occupied() {
		t.Errorf("a position of version 0.6 becomes %+v, with the event %+v", next, repeated)
	}
	for i := range 20 {
		e.ID = fmt.Sprintf("%08d-%s", i, strings.Repeat("9", 19))
		state, _ = state.advance(e, false)
	}
	if n := len(state.String()); n > 256 {
		t.Errorf("without a key, a position has %d bytes", n)
	}
}

func TestOccupiedChannelsAreEvictedLast(t *testing.T) {
	store := newMemoryPositions(2)
	for i, kind := range []string{"occupied", "vacated", "vacated"} {
		state, _ := channelState{}.advance(Event{ID: "aa-1", Seq: 1, Type: kind, Channel: "a"}, true)
		store.set(fmt.Sprint(i), state.String())
	}
	if store.get("0") == "" || store.get("1") != "" || store.get("2") == "" {
		t.Errorf("the store has %v", store.entries)
	}
}

func TestKeyNeedsAStoreThatScans(t *testing.T) {
	cfg := ReceiveConfig{Secrets: []string{testSecret}, Key: "demo.root:secret", Positions: struct{ Positions }{}}
	if _, err := Receive(cfg, func(context.Context, Event) error { return nil }); err == nil || !strings.Contains(err.Error(), "PositionScanner") {
		t.Errorf("the error is %v", err)
	}
}
