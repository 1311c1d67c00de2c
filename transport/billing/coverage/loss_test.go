package coverage

import (
	"slices"
	"testing"

	"innkeeper/channel/event"
	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/billing/meter"
)

// Only the row of restore and recover shows the loss, because no leader has recorded the ID of the former cluster.
func TestRecoveryFromAnOlderReleaseIsAGap(t *testing.T) {
	log := tablestest.New()
	if _, err := log.Put(t.Context(), tables.Put{Table: event.RestoreTable, Key: event.RestoreKey, Value: event.Restore{Timeline: "b"}.Encode()}); err != nil {
		t.Fatal(err)
	}
	lead(t, log, "b", meter.DefaultRetention, at(1, 10), at(1, 11))
	lead(t, log, "b", meter.DefaultRetention, at(1, 12), at(1, 12)+minuteMs)
	got := Read(log).Gaps(meter.Period{FromMs: at(1, 1), ToMs: at(2, 1)}, meter.Watermark{}, at(2, 1))
	if want := []Gap{{Kind: Restored, FromMs: at(1, 10), ToMs: at(1, 11)}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
