package fsm

import (
	"bytes"
	"path/filepath"
	"slices"
	"testing"

	"innkeeper/channel/event"
)

func TestDeparturesAreStored(t *testing.T) {
	const at = 1_700_000_000_000
	s := New()
	for _, c := range goldenCommands()[:3] {
		mustApply(t, s, c.b)
	}
	var w RecordBody
	var want []event.Departure
	for _, c := range []struct {
		name, user       string
		reason           event.Reason
		leftMs, storedMs int64
	}{
		{"exact", "", event.ReasonGoodbye, at + 4000, at + 4000},
		{"exact", "ann", event.ReasonProxyRestart, at + 3000, at + 3000},
		{"before occupied", "", event.ReasonConnectionLost, at - 1, at},
		{"after vacated", "", event.ReasonNodeFailure, at + 9001, at + 9000},
		{"from an older owner", "", 0, 0, 0},
	} {
		begin, end := event.Occupied, event.Vacated
		if c.user != "" {
			begin, end = event.MemberAdded, event.MemberRemoved
		}
		w.Add(&event.Transition{Kind: begin, App: "app", Name: c.name, User: c.user, TimeMs: at})
		w.Add(&event.Transition{Kind: end, App: "app", Name: c.name, User: c.user, TimeMs: at + 9000, Left: event.Departure{TimeMs: c.leftMs, Reason: c.reason}})
		want = append(want, event.Departure{}, event.Departure{TimeMs: c.storedMs, Reason: c.reason})
	}
	cmd := golden(t, filepath.Join("commands", "departure-records"), EncodeRecords([][]byte{w.AppendRecord(nil, 0, 1, 1)}))
	if err := CheckCommand(cmd); err != nil || CommandLevel(cmd) != 9 {
		t.Fatalf("the command has level %d: %v", CommandLevel(cmd), err)
	}
	mustApply(t, s, cmd)
	mustApply(t, s, EncodeEnsureCursor("app/rule"))

	for _, place := range []string{"shared log", "backlog"} {
		loaded, err := Load(bytes.NewReader(snapshotBytes(t, s)))
		if err != nil {
			t.Fatal(err)
		}
		_, _, events := loaded.AppEvents("app").Read(0, 100)
		var got []event.Departure
		for _, e := range events {
			got = append(got, e.Left)
		}
		if !slices.Equal(got, want) {
			t.Errorf("the %s of a snapshot has %v, want %v", place, got, want)
		}
		latest := loaded.AppEvents("app").Latest("exact", 3, func(event.Kind) bool { return true })
		if !slices.Equal(latest, events[1:4]) {
			t.Errorf("the latest events in the %s are %v, want %v", place, latest, events[1:4])
		}
		s.events.spill(3) // Latest must combine both parts
	}
}

func TestOnlyEndingEventsHaveADeparture(t *testing.T) {
	occupied := event.Transition{Kind: event.Occupied, App: "app", Name: "chan", Left: event.Departure{Reason: event.ReasonGoodbye}}
	var w RecordBody
	w.Add(&occupied)
	if _, err := CheckRecords(w.AppendRecord(nil, 0, 1, 1)); err == nil || CheckTransition(0, &occupied) == nil {
		t.Error("an occupied with a departure is accepted")
	}
}
