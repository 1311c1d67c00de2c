package tenancy

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/tables"
)

// laggingLog is the log of a node that learns of other leaders' entries in ReadIndex.
type laggingLog struct {
	tables.Log
	catchUp func()
}

func (l laggingLog) ReadIndex(ctx context.Context) error {
	l.catchUp()
	return l.Log.ReadIndex(ctx)
}

func TestReviewWithoutChangesCostsNoEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, reads := newWorld(t), 0
		w.cfg.Log = laggingLog{w.log, func() { reads++ }}
		w.files = Files{Apps: map[string]Claim{"shop": {Account: "a"}}}
		w.lead(t, time.Hour)
		w.lead(t, time.Hour)
		if reads != 1 {
			t.Errorf("two leaders asked for %d read indexes, want one for the new app", reads)
		}
	})
}

func TestReviewDoesNotRelyOnAnOutdatedLog(t *testing.T) {
	withApp := Files{Apps: map[string]Claim{"shop": {Account: "a"}}}
	for _, test := range []struct {
		name             string
		caughtUp         bool
		local, committed Files
		wantRecord       bool
	}{
		{name: "a new leader has not applied the app yet", committed: withApp, wantRecord: true},
		{name: "a deposed leader has not applied its removal yet", caughtUp: true, local: withApp},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t)
			w.files = test.local
			w.cfg.CaughtUp = func() bool { return test.caughtUp }
			w.cfg.Log = laggingLog{w.log, func() { w.files = test.committed }}
			if err := newLeader(w.Service).review(t.Context()); err != nil {
				t.Fatal(err)
			}
			if _, recorded := w.log.Row(Table, "shop"); recorded != test.wantRecord {
				t.Errorf("the app has a record: %v, want %v", recorded, test.wantRecord)
			}
		})
	}
}
