package api_test

import (
	"testing"

	"innkeeper/cluster/tables"
	"innkeeper/transport/dispatch/events"
)

func TestADisabledRuleWithoutACursorContinuesBeforeItsParkedEvents(t *testing.T) {
	w := newWorld(t)
	w.ask("POST", "/apps/demo/rules", `{"id":"hook","source":"channel.state","target":{"url":"http://127.0.0.1:1"}}`, 201)
	occupiedAtSeq12 := []byte{1, 1, 'c', 0, 0, 1, 1, 12, 0, 0, 0, 0, 0}
	if _, err := w.log.Put(t.Context(), tables.Put{Table: events.ParkedTable, Key: "demo/hook", Value: occupiedAtSeq12}); err != nil {
		t.Fatal(err)
	}
	w.log.cursors["demo/hook"], w.log.last = 20, 20
	w.ask("PATCH", "/apps/demo/rules/hook", `{"enabled":false}`, 200)
	delete(w.log.cursors, "demo/hook")
	w.ask("PATCH", "/apps/demo/rules/hook", `{"enabled":true}`, 200)
	if r := w.app("demo").Rules[0]; r.GapFrom != 0 || r.After != 11 {
		t.Errorf("after: %d, gap from %d; want 11 and 0", r.After, r.GapFrom)
	}
}
