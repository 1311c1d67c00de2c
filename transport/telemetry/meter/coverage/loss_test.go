package coverage

import (
	"fmt"
	"slices"
	"testing"

	"innkeeper/channel/event"
	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/telemetry/meter"
)

func TestLossAffectsOnlyThePeriodsThatNeedIt(t *testing.T) {
	period := func(fromMs, toMs int64) meter.Period { return meter.Period{FromMs: fromMs, ToMs: toMs} }
	for name, c := range map[string]struct {
		unit        meter.Unit
		asked, lost meter.Period
	}{
		"days of a billing cycle":       {meter.Day, period(at(1, 15), at(2, 15)), period(at(1, 15), at(1, 20))},
		"days of a calendar month":      {unit: meter.Day, asked: period(at(1, 1), at(2, 1))},
		"a month before the window":     {unit: meter.Month, asked: period(at(1, 1), at(2, 1))},
		"months that had ended by then": {meter.Month, period(at(1, 1), at(7, 1)), period(at(2, 1), at(4, 1))},
	} {
		log := tablestest.New()
		if err := RecordLoss(t.Context(), log, fmt.Sprintf("%d/%d/1/1/0/1/1", int(c.unit), at(1, 10)), at(4, 5)); err != nil {
			t.Fatal(err)
		}
		var want []Gap
		if !c.lost.Empty() {
			want = []Gap{{Kind: Lost, FromMs: c.lost.FromMs, ToMs: c.lost.ToMs}}
		}
		if got := Read(log).Gaps(c.asked, meter.Watermark{}, at(8, 1)); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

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
