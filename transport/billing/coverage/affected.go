package coverage

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"innkeeper/cluster/tables"
	"innkeeper/transport/billing/attribution"
	"innkeeper/transport/billing/meter"
)

// idsPerRow is the average length of the lists of a Scope.
const idsPerRow = 500

// Scope refers to the rows that list the accounts or apps of a gap, by the hash of their IDs. The zero value stands for all of them.
type Scope struct {
	ID   uint64 `json:"term"` // the term of a correction, or the hash of a list of apps
	Rows uint64 `json:"rows"`
}

func (s Scope) key(hash uint64) string {
	return fmt.Sprintf("affected/%d/%d/%d", s.ID, s.Rows, hash%s.Rows)
}

// Includes returns a function that reports whether an ID is in the scope. That function is not safe for concurrent use.
func (s Scope) Includes(log tables.Log) func(id string) bool {
	lists := map[string][]string{}
	return func(id string) bool {
		if s.Rows == 0 || id == "" {
			return true
		}
		key := s.key(xxhash.Sum64String(id))
		list, known := lists[key]
		if !known {
			if row, _ := log.Row(Table, key); json.Unmarshal(row.Value, &list) != nil {
				return true
			}
			lists[key] = list
		}
		_, found := slices.BinarySearch(list, id)
		return found
	}
}

// RecordScope commits the accounts that had usage or were changed under the wrong clock of a gap from ExplainStep. Call it when all
// usage is committed, and before the correction. If that usage cannot be read, the scope has all accounts.
func (w *Writer) RecordScope(ctx context.Context, gap Gap, book *attribution.Book) (Scope, error) {
	run, stored := Read(w.Log).wrongRun(gap, w.Archive.Watermark())
	if !stored {
		return Scope{}, nil
	}
	accounts, err := affectedAccounts(ctx, w.Archive, book, run, gap.ReachedMs)
	if err != nil {
		return Scope{}, ctx.Err()
	}
	return writeScope(ctx, w.Log, gap.Term, accounts)
}

// writeScope commits a sorted list of IDs.
func writeScope(ctx context.Context, log tables.Log, scopeID uint64, ids []string) (Scope, error) {
	scope := Scope{ID: scopeID, Rows: uint64(len(ids)/idsPerRow + 1)}
	lists := make([][]string, scope.Rows)
	for _, id := range ids {
		i := xxhash.Sum64String(id) % scope.Rows
		lists[i] = append(lists[i], id)
	}
	for i, list := range lists {
		if err := write(ctx, log, scope.key(uint64(i)), list); err != nil {
			return Scope{}, err
		}
	}
	return scope, nil
}

// wrongRun returns the shortest period that has all dates of a wrong clock, and whose intervals are still stored.
func (c Coverage) wrongRun(gap Gap, w meter.Watermark) (run meter.Period, stored bool) {
	fromMs := gap.leapedToMs
	if slices.ContainsFunc(c.gaps, func(g Gap) bool { return g.key() == gap.key() }) {
		fromMs = gap.FromMs // the gap replaces an earlier one, and has to include its accounts
	}
	for u := range meter.Month + 1 {
		run = meter.Period{FromMs: u.Start(fromMs), ToMs: meter.Month.End(meter.Month.Start(gap.ReachedMs))}
		lost := func(l meter.Loss) bool { return l.Unit >= u && !l.Intervals().Intersect(run).Empty() }
		if len(run.Expired(c, w, gap.ReachedMs+stepSlackMs)) == 0 && !slices.ContainsFunc(c.losses, lost) {
			return run, true
		}
	}
	return run, false
}

// affectedAccounts returns the sorted IDs of the accounts that have usage or changes in a period, themselves or through an app.
func affectedAccounts(ctx context.Context, a *meter.Archive, book *attribution.Book, p meter.Period, nowMs int64) (ids []string, err error) {
	names, err := a.SeriesOf(p)
	if err != nil {
		return nil, err
	}
	sums, err := a.Sums(ctx, names, p, nowMs)
	if err != nil {
		return nil, err
	}
	activeApps := map[string]bool{}
	for name, sum := range sums {
		if app, ok := meter.AppOfSeries(name); ok && sum.Active() {
			activeApps[app] = true
		}
		if account, ok := meter.AccountOfSeries(name); ok && sum.Active() {
			ids = append(ids, account.ID)
		}
	}
	changed := func(kind attribution.Kind, id string) bool {
		return book.History(attribution.Subject{Kind: kind, ID: id}).Last().AtMs >= p.FromMs
	}
	affectedApp := func(app string) bool { return activeApps[app] || changed(attribution.App, app) }
	book.Sync()
	for id := range book.Accounts("") {
		if changed(attribution.Account, id) || slices.ContainsFunc(book.AppsOf(id), affectedApp) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}
