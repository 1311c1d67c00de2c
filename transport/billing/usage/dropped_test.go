package usage_test

import (
	"fmt"
	"testing"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/billing/attribution"
	"innkeeper/transport/billing/coverage"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/recorder"
	"innkeeper/transport/billing/usage"
)

// withDroppedUsage returns a function that updates one statement of a list. Its cycle has some gaps that each list 10,000 apps, and earlier
// cycles have a year of failures.
func withDroppedUsage(t testing.TB, gaps int64) (update func()) {
	log, start := tablestest.New(), time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	put := func(table, key, value string) {
		if _, err := log.Put(t.Context(), tables.Put{Table: table, Key: key, Value: []byte(value)}); err != nil {
			t.Fatal(err)
		}
	}
	put(attribution.Table, fmt.Sprint(attribution.App, " shop 00000000"), `{"incarnation":1,"account":{"id":"acme","incarnation":1}}`)
	for i := range 4 * 365 {
		put(coverage.Table, fmt.Sprintf("gap/%013d/unreported", i), fmt.Sprintf(`{"kind":"unreported","from_ms":%d,"to_ms":%d}`, i, i+1))
	}
	apps := []string{"shop"}
	for i := range 10_000 {
		apps = append(apps, fmt.Sprint("app", i))
	}
	for i := range gaps {
		fromMs := start.UnixMilli() + i*60_000
		if err := coverage.RecordDropped(t.Context(), log, meter.Period{FromMs: fromMs, ToMs: fromMs + 1000}, apps, meter.Watermark{}); err != nil {
			t.Fatal(err)
		}
	}
	s := &usage.Service{Log: log, Archive: recorder.New(recorder.Config{Log: log}).Archive, Book: attribution.NewBook(log), Current: customers{}}
	dropped := s.DroppedGaps(coverage.Read(log))
	return func() {
		r := usage.Report{Start: start, End: start.AddDate(0, 1, 0)}
		s.AddDropped(&r, meter.Account{ID: "acme", Incarnation: 1}, dropped)
		if int64(len(r.Gaps)) != gaps {
			t.Fatalf("the gaps are %v, want %d", r.Gaps, gaps)
		}
	}
}

func TestStatementsShareTheListsOfDroppedApps(t *testing.T) {
	if n := testing.AllocsPerRun(10, withDroppedUsage(t, 1)); n > 50 {
		t.Errorf("each statement takes %v allocations", n)
	}
}

func BenchmarkAddDropped(b *testing.B) {
	for _, gaps := range []int64{0, 1, 30} {
		b.Run(fmt.Sprint(gaps, " gaps"), func(b *testing.B) {
			update := withDroppedUsage(b, gaps)
			for b.Loop() {
				update()
			}
		})
	}
}
