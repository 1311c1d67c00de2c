package fsm

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"innkeeper/channel/event"
)

func TestGoldenEraseEvents(t *testing.T) {
	s := New()
	mustApply(t, s, clusterInit{"0123456789", 1}.append(nil))
	mustApply(t, s, cursorChange{name: "gone-2/rule"}.append(nil, cmdCursorEnsure))
	visit := func(app, name string) {
		for _, kind := range []event.Kind{event.Occupied, event.Vacated} {
			mustApply(t, s, memberEntry(s, event.Transition{Kind: kind, App: app, Name: name, TimeMs: 1_700_000_000_000}))
		}
	}
	for i := range chunkEvents {
		visit("gone", fmt.Sprint("secret", i))
		visit("gone-2", fmt.Sprint("kept", i))
	}
	upTo := s.events.shared.last
	visit("gone", "successor")
	mustApply(t, s, appendFold(nil, chunkEvents+10))
	before, view := allEvents(s), s.events.shared.view()

	command := golden(t, filepath.Join("commands", "erase-events"), eraseCommand{"gone", upTo}.append(nil))
	mustApply(t, s, command)
	mustApply(t, s, command)

	after := allEvents(s)
	for i, want := range before {
		if want.App == "gone" && want.Seq <= upTo {
			want = Event{Seq: want.Seq, ID: want.ID, Kind: event.LimitNear}
		}
		if after[i] != want {
			t.Fatalf("got %+v, want %+v", after[i], want)
		}
	}
	snapshot := snapshotBytes(t, s)
	if bytes.Contains(snapshot, []byte("secret")) || !bytes.Contains(snapshot, []byte("kept0")) {
		t.Error("the snapshot has an erased event, or lacks a folded event of another app")
	}
	if loaded, err := Load(bytes.NewReader(snapshot)); err != nil || !slices.Equal(allEvents(loaded), after) {
		t.Errorf("the snapshot does not read back: %v", err)
	}
	view.walk(view.first, func(e *rawEvent) bool {
		if got := e.event(s.eventIDs()); got != before[e.seq-view.first] {
			t.Fatalf("an earlier view has changed to %+v", got)
		}
		return true
	})
}
