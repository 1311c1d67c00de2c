package coverage

import (
	"math/rand/v2"
	"slices"
	"testing"

	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/billing/meter"
)

// A node fails again and again for three days. Each failure is covered by few gaps, and the time before it stays as it was.
func TestFailuresAreCoveredByFewGaps(t *testing.T) {
	log, rng := tablestest.New(), rand.New(rand.NewPCG(1, 2))
	w := lead(t, log, "a", meter.DefaultRetention, 0, at(1, 1))
	gaps := func(fromMs, toMs int64) []Gap {
		return Read(log).Gaps(meter.Period{FromMs: fromMs, ToMs: toMs}, meter.Watermark{}, at(1, 1))
	}
	for fromMs := at(1, 1); fromMs < at(1, 4); fromMs += rng.Int64N(30 * minuteMs) {
		before := gaps(at(1, 1), fromMs)
		for _, toMs := range []int64{fromMs + 4000, fromMs + 6000, fromMs + 5000} {
			w.NoteFailures([]meter.Period{{FromMs: fromMs, ToMs: toMs}})
			if err := w.Record(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if got := gaps(fromMs, fromMs+6000); !slices.Equal(got, []Gap{{Kind: Unreported, FromMs: fromMs, ToMs: fromMs + 6000}}) {
			t.Fatalf("the failure at %d has the gaps %v", fromMs, got)
		}
		if after := gaps(at(1, 1), fromMs); !slices.Equal(before, after) {
			t.Fatalf("the earlier gaps have changed from %v to %v", before, after)
		}
	}
	if all := gaps(at(1, 1), at(1, 4)); len(all) != 3*failuresPerDay {
		t.Errorf("the gaps are %v", all)
	}
}

func TestOverlappingFailuresAreListedOnceAndExpire(t *testing.T) {
	log, whole := tablestest.New(), meter.Period{FromMs: at(1, 1), ToMs: at(1, 1) + minuteMs}
	w := lead(t, log, "a", meter.DefaultRetention, 0, at(1, 1))
	for _, p := range []meter.Period{{FromMs: whole.FromMs + 5000, ToMs: whole.FromMs + 9000}, whole} {
		w.NoteFailures([]meter.Period{p})
		if err := w.Record(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	want := Gap{Kind: Unreported, FromMs: whole.FromMs, ToMs: whole.ToMs}
	row, _ := log.Row(Table, want.key())
	got := Read(log).Gaps(whole, meter.Watermark{}, at(1, 1))
	if !slices.Equal(got, []Gap{want}) || row.ExpireMs != whole.ToMs+meter.DefaultRetention[meter.Month].Milliseconds() {
		t.Errorf("the gaps are %v, and expire at %d", got, row.ExpireMs)
	}
}
