package usage

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"innkeeper/transport/billing/attribution"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/control"
	"innkeeper/transport/control/paging"
)

// builder builds one report. Unless all accounts are selected, it reads only the series and histories of the selected ones.
type builder struct {
	*Service
	Selection
	period    meter.Period
	nowMs     int64
	watermark meter.Watermark
	exact     bool

	histories map[attribution.Subject]attribution.History
	active    []string // all series of the period's months, or nil if they are not needed
	regions   []string
	sums      map[string]*meter.Row // by series

	planner meter.Planner
	outages []meter.Period            // only with Selection.Ranges
	missing map[string][]meter.Period // by series
	lost    map[meter.Account][]meter.Period
	dropped map[meter.Account][]meter.Period
	// uncounted has the accounts with a gap of the kind users.
	uncounted map[meter.Account][]meter.Period
}

func (s *Service) newBuilder(period meter.Period, selection Selection) *builder {
	// The watermark is read first, so that everything it declares final is visible.
	b := &builder{Service: s, Selection: selection, period: period, watermark: s.Archive.Watermark(), nowMs: s.Clock.Now().UnixMilli()}
	b.exact, b.histories = b.watermark.Exact(period), map[attribution.Subject]attribution.History{}
	b.missing, b.lost, b.dropped = map[string][]meter.Period{}, map[meter.Account][]meter.Period{}, map[meter.Account][]meter.Period{}
	b.uncounted = map[meter.Account][]meter.Period{}
	s.Book.Sync()
	return b
}

// setPlanner must precede any read of the archive.
func (b *builder) setPlanner() {
	covered := b.coverage()
	b.planner = meter.Planner{Losses: covered.Losses(), Expiry: covered, Watermark: b.watermark, NowMs: b.nowMs}
}

// Report returns the usage in a period.
func (s *Service) Report(ctx context.Context, period meter.Period, selection Selection) (*Report, error) {
	b := s.newBuilder(period, selection)
	b.setPlanner()
	if b.Ranges {
		b.findOutages()
	}
	report := &Report{Start: time.UnixMilli(period.FromMs).UTC(), End: time.UnixMilli(period.ToMs).UTC(), Assumed: !b.exact}
	report.Final = period.ToMs <= min(b.watermark.FinalMs, b.nowMs)
	report.InProgress = !report.Final
	if err := b.findSeries(); err != nil {
		return nil, err
	}
	accounts, next := b.selectAccounts()
	apps := b.selectApps(accounts, next == "")
	if err := b.checkKnown(apps); err != nil {
		return nil, err
	}
	if err := b.readSums(ctx, accounts, apps); err != nil {
		return nil, err
	}
	stored, complete := s.Stored(ctx, apps)
	var retained map[string]int64
	if b.Retained != nil {
		retained = b.Retained()
	}
	rows, err := b.rows(ctx, accounts, apps, stored, retained)
	if err != nil {
		return nil, err
	}
	covered := s.coverage()
	if len(covered.Losses()) != len(b.planner.Losses) { // blocks were given up while they were read
		return s.Report(ctx, period, selection)
	}
	gaps := covered.Gaps(period, b.watermark, s.Clock.Now().UnixMilli()) // intervals may have expired while they were read
	report.Next, report.StoredBytesIncomplete = next, !complete
	report.Rows = slices.DeleteFunc(rows, func(row Row) bool { return !b.selects(&row, accounts, next == "") })
	gaps = b.noteDropped(gaps, apps)
	report.setGaps(s.applyScopes(gaps, accounts, report.Rows))
	b.addUsers(report.Rows, apps, gaps)
	b.markLost(report, accounts)
	const last = "\xff" // after every account id
	slices.SortFunc(report.Rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(cmp.Or(a.Account, last), cmp.Or(b.Account, last)), cmp.Compare(a.AccountIncarnation, b.AccountIncarnation),
			cmp.Compare(a.App, b.App), cmp.Compare(a.Incarnation, b.Incarnation))
	})
	return report, nil
}

func (b *builder) filtered() bool { return b.Account != "" || b.App != "" }

// findSeries determines the regions of the period. For a period before the recorded attributions, it has to list all series.
func (b *builder) findSeries() (err error) {
	w := b.watermark
	regionsKnown := b.exact || w.FinalMs > 0 && b.period.FromMs >= meter.Month.Start(w.SinceMs)
	if b.regions = w.Regions; regionsKnown && (b.exact || b.filtered()) {
		return nil
	}
	if b.active, err = b.Archive.SeriesOf(b.period); err != nil {
		return err
	}
	b.regions = nil
	if len(b.planner.Losses) > 0 { // the list of series may lack a region
		b.regions = slices.Clone(w.Regions)
	}
	for _, name := range b.active { // in order
		if region, _, ok := meter.SplitRegionSeries(name); ok && !slices.Contains(b.regions, region) {
			b.regions = append(b.regions, region)
		}
	}
	slices.Sort(b.regions)
	return nil
}

// history returns what is recorded about a subject, followed by a change that has yet to be recorded. That change is dated now, so it cannot
// affect a final period.
func (b *builder) history(kind attribution.Kind, id string) attribution.History {
	subject := attribution.Subject{Kind: kind, ID: id}
	h, known := b.histories[subject]
	if known {
		return h
	}
	h = b.Book.History(subject)
	now, known := b.Current.Observe(subject)
	if next, needed := h.Next(now, known && (kind == attribution.App || !now.Ended), b.watermark.ExactFromMs != nil); needed {
		if next.AtMs = max(b.nowMs, h.Last().AtMs); len(h) == 0 && b.watermark.FinalMs == 0 {
			next.AtMs = now.AtMs
		}
		h = h.With(next)
	}
	b.histories[subject] = h
	return h
}

// selectAccounts returns the selected account IDs in order, and the cursor of the next page.
func (b *builder) selectAccounts() (accounts []string, next string) {
	if b.App != "" {
		return nil, ""
	}
	if b.Account != "" {
		return []string{b.Account}, ""
	}
	if b.Accounts != nil {
		return b.Accounts, ""
	}
	var measured []string
	for _, name := range b.active {
		if account, ok := meter.AccountOfSeries(name); ok && account.ID != "" {
			measured = append(measured, account.ID)
		}
	}
	slices.Sort(measured)
	source := paging.Merge(b.Book.Accounts, b.Current.Accounts, func(after string) iter.Seq[string] {
		first, _ := slices.BinarySearch(measured, after+"\x00")
		return slices.Values(measured[first:])
	})
	accounts, next, _ = paging.Ordered(b.Page, source, func(id string) (string, bool, error) { return id, true, nil }) // nothing fails
	return accounts, next
}

// selectApps returns the apps that have ever belonged to the accounts. The last page also has those without a recorded account.
func (b *builder) selectApps(accounts []string, lastPage bool) []string {
	if b.App != "" {
		return []string{b.App}
	}
	var apps []string
	for _, account := range accounts {
		apps = slices.AppendSeq(append(apps, b.Book.AppsOf(account)...), b.Current.AppsOf(account))
	}
	for _, name := range b.active {
		if app, ok := meter.AppOfSeries(name); ok && lastPage && !b.filtered() && b.Accounts == nil {
			apps = append(apps, app)
		}
	}
	slices.Sort(apps)
	return slices.Compact(apps)
}

// checkKnown refuses a filter that names nothing.
func (b *builder) checkKnown(apps []string) error {
	switch {
	case b.App != "" && len(b.history(attribution.App, b.App)) == 0 && !b.measured(meter.AppSeries(b.App)):
		return control.NotFound("app", b.App)
	case b.App == "" && b.Account != "" && b.Customer == 0 && len(apps)+len(b.history(attribution.Account, b.Account)) == 0 && !b.measured(meter.AccountSeries(b.Account)):
		return control.NotFound("account", b.Account)
	}
	return nil
}

// measured reports whether a series without a history has usage in the months of the period.
func (b *builder) measured(series string) bool {
	months, _, _ := b.Archive.Find(meter.Query{Series: series, Unit: meter.Month, FromMs: meter.Month.Start(b.period.FromMs), ToMs: b.period.ToMs - 1, Limit: 1})
	return len(months) > 0
}

// readSums reads the series of all incarnations of the accounts and apps, with their regions.
func (b *builder) readSums(ctx context.Context, accounts, apps []string) error {
	names := map[string]struct{}{}
	add := func(series string) {
		names[series] = struct{}{}
		for _, region := range b.regions {
			names[meter.RegionSeries(region, series)] = struct{}{}
		}
	}
	for _, id := range accounts {
		for n := range b.Archive.Incarnations.OfAccount(id) {
			add(meter.Account{ID: id, Incarnation: n + 1}.Series())
		}
	}
	for _, id := range apps {
		for n := range b.Archive.Incarnations.OfApp(id) {
			add(meter.IncarnationSeries(id, n+1))
		}
	}
	return b.readSeries(ctx, slices.Collect(maps.Keys(names)))
}

// selects reports whether a row belongs into the report. The rows of an app that has moved may belong to other accounts.
func (b *builder) selects(row *Row, accounts []string, lastPage bool) bool {
	switch {
	case b.Customer != 0: // without shares, an app's row may include the usage of its previous account
		return row.Account == b.Account && row.AccountIncarnation == b.Customer && (b.exact || row.App == "")
	case b.filtered():
		return b.Account == "" || row.Account == b.Account
	case row.Account == "":
		return lastPage && b.Page.Search == ""
	}
	_, found := slices.BinarySearch(accounts, row.Account)
	return found
}
