package events

import (
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
)

func TestKeptCursorSurvivesWithItsParkedEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newParkingWorld(t, http.StatusBadRequest)
		w.log.occupy("bad")
		rest(time.Second) // only a request that is accepted after the rejection confirms it
		w.awaitCursor(w.log.occupy("good"))
		var keep atomic.Bool
		keep.Store(true)
		w.leader.Close()
		w.leader = build(t, Config{Log: w.log, Parked: w.store, Client: clientOf(w.sink), Keep: func(string) bool { return keep.Load() }})
		w.leader.Lead(true)
		last := w.log.occupy("waiting")
		rest(3 * cleanupInterval)

		w.leader.Replace("demo", []dispatch.Rule{w.rule})
		w.awaitCursor(last)
		if parked := w.parked(); len(parked) != 1 || parked[0].Channel != "bad" || len(w.sink.take()) != 2 {
			t.Errorf("after the rule returned, %+v is parked and the target has %v", parked, w.sink.take())
		}

		w.leader.Replace("demo", nil)
		rest(time.Second)
		if len(w.log.Cursors()) != 1 || !w.hasRow() {
			t.Error("a protected cursor or its parked events were dropped")
		}
		keep.Store(false)
		rest(cleanupInterval)
		if len(w.log.Cursors()) != 0 || w.hasRow() {
			t.Error("the cursor or its parked events outlived their protection")
		}
	})
}
