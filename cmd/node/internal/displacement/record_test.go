package displacement

import (
	"context"
	"testing"
	"testing/synctest"

	"innkeeper/channel/event"
	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
)

const hourMs = 3_600_000

// noteOnNode runs a node that notes one serial.
func noteOnNode(t *testing.T, log tables.Log, nowMs, serialMs int64) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := New(log)
	go r.Run(ctx)
	r.Note(nowMs, serialMs)
	synctest.Wait()
}

func TestOtherNodesReadTheSpans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := tablestest.New()
		noteOnNode(t, log, 10*hourMs, 12*hourMs)
		version := log.TableVersion(Table)
		noteOnNode(t, log, 11*hourMs, 12*hourMs)
		if log.TableVersion(Table) != version {
			t.Error("a recorded serial was written again")
		}
		noteOnNode(t, log, 11*hourMs, 13*hourMs)
		noteOnNode(t, log, 20*hourMs, 21*hourMs)
		r := New(log)
		for hour, want := range map[int64]int64{9: 0, 10: 13*hourMs + reserveMs, 13: 13*hourMs + reserveMs, 14: 0, 20: 21*hourMs + reserveMs, 22: 0} {
			if got := r.ReachMs(hour * hourMs); got != want {
				t.Errorf("at hour %d, serials have reached %d, want %d", hour, got, want)
			}
		}
		if got := r.EndMs(); got != 21*hourMs+reserveMs {
			t.Errorf("the spans end at %d", got)
		}
	})
}

func TestJoinedSpansCoverAllTimes(t *testing.T) {
	var list spans
	for i := range int64(3 * maxSpans) {
		list = list.with(span{FromMs: 2 * i * hourMs, UntilMs: (2*i + 1) * hourMs})
	}
	for i := range int64(3 * maxSpans) {
		if got := list.at(2 * i * hourMs).UntilMs; got < (2*i+1)*hourMs || len(list) != maxSpans {
			t.Errorf("span %d ends at %d, and there are %d", i, got, len(list))
		}
	}
}

func TestEarlyDateAfterARestoreIsNotPartOfTheBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const restoreMs = 11 * hourMs
		log := tablestest.New()
		noteOnNode(t, log, 10*hourMs, 12*hourMs)
		restore := event.Restore{Timeline: "b", TimeMs: restoreMs}
		if _, err := log.Put(t.Context(), tables.Put{Table: event.RestoreTable, Key: event.RestoreKey, Value: restore.Encode()}); err != nil {
			t.Fatal(err)
		}
		noteOnNode(t, log, restoreMs, 13*hourMs)
		if !New(log).AheadAtRestore(restoreMs) {
			t.Error("the span of the backup does not count")
		}
		noteOnNode(t, log, hourMs, 14*hourMs)
		if New(log).AheadAtRestore(restoreMs) {
			t.Error("a clock that was behind after the restore counts")
		}
	})
}
