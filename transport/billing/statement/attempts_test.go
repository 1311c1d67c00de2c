package statement

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/billing/attribution"
	"innkeeper/transport/billing/coverage"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/recorder"
	"innkeeper/transport/billing/usage"
)

// emptyAccounts is a cluster in which every account exists and has no apps.
type emptyAccounts struct{ attribution.Source }

func (emptyAccounts) Observe(attribution.Subject) (attribution.Entry, bool) {
	return attribution.Entry{Incarnation: 1}, true
}

func (emptyAccounts) AppsOf(string) iter.Seq[string] { return func(func(string) bool) {} }

// A leader is deposed halfway through January's statements, and those that it has written are lost before the next leader continues.
func TestInterruptedIssueMarksOnlyWrittenStatements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const written = 2 * concurrentWrites
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		ctx, log, startMs := t.Context(), tablestest.New(), time.Now().UnixMilli()
		endMs := meter.Month.End(startMs)
		time.Sleep(200 * 24 * time.Hour)
		must(log.Put(ctx, tables.Put{Table: meter.TableWatermark, Key: meter.WatermarkKey, Value: fmt.Appendf(nil, `{"final_ms":%d,"exact_from_ms":0}`, endMs)}))
		accounts := make([]meter.Account, written+20)
		for i := range accounts {
			accounts[i] = meter.Account{ID: fmt.Sprintf("account%02d", i), Incarnation: 1}
			key := fmt.Sprintf("%s %s 00000000", attribution.Account, accounts[i].ID)
			must(log.Put(ctx, tables.Put{Table: attribution.Table, Key: key, Value: []byte(`{"incarnation":1}`)}))
		}
		s := store{&usage.Service{
			Log: log, Archive: recorder.New(recorder.Config{Log: log}).Archive, Book: attribution.NewBook(log), Current: emptyAccounts{},
			Retention: meter.DefaultRetention,
			Stored:    func(context.Context, []string) (map[string]int64, bool) { return nil, true },
		}}
		issue := func(leads func() bool) error {
			p := &pass{Issuer: &Issuer{Usage: s.Service, Leads: leads}, store: s, covered: coverage.Read(log), finalMs: endMs}
			return p.run(ctx, startMs)
		}
		documents := func() []tables.Row { return log.Scan(meter.TableRows, tables.Range{}) }
		if err := issue(func() bool { return len(documents()) < written }); !errors.Is(err, errDeposed) {
			t.Fatalf("the first leader ends with %v", err)
		}

		windowMs := endMs - endMs%meter.Month.Window().Milliseconds()
		must(nil, coverage.RecordLoss(ctx, log, meter.Loss{Unit: meter.Month, WindowMs: windowMs, AcceptedMs: time.Now().UnixMilli(), Documents: true}))
		for _, row := range documents() {
			must(log.Delete(ctx, meter.TableRows, row.Key))
		}
		must(nil, issue(func() bool { return true }))

		heads, err := s.heads(ctx, accounts, instant(endMs))
		if err != nil || len(heads) != len(accounts) {
			t.Fatalf("got %d statements: %v", len(heads), err)
		}
		for i, h := range heads {
			got, err := s.read(ctx, h)
			must(nil, err)
			if lost := i < written; got.Reissued != lost || (got.Revision > 1) != lost {
				t.Fatalf("%s has revision %d, and reissued is %t", got.Account, got.Revision, got.Reissued)
			}
		}
	})
}

func TestBoundedAttemptsForgetNothing(t *testing.T) {
	var a attempts
	var ranges []accountRange
	for endMs := int64(maxAttempts + 2*maxUnfinished); endMs > 0; endMs-- {
		r := accountRange{meter.Period{ToMs: endMs}, "a", "b"}
		a, ranges = a.with(r), append(ranges, r)
		if len(a.Later) > maxAttempts || len(a.Unfinished) > maxUnfinished {
			t.Fatalf("the set has %d ends and %d ranges", len(a.Later), len(a.Unfinished))
		}
	}
	for _, r := range ranges {
		if !a.has(r) {
			t.Fatalf("%+v is missing", r)
		}
	}
}
