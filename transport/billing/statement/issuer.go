package statement

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/cluster/tables"
	"innkeeper/transport/billing/accounts"
	"innkeeper/transport/billing/attribution"
	"innkeeper/transport/billing/coverage"
	"innkeeper/transport/billing/cycle"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/usage"
	"innkeeper/transport/limits"
)

const (
	stepEvery  = 2 * time.Second
	retryAfter = 30 * time.Second
	// batchAccounts bounds the memory of one report. It is large, because each report reads nearly all blocks of its period.
	batchAccounts    = 5000
	concurrentWrites = 16

	dayMs = 24 * 60 * 60 * 1000
	// cursorKey is the row of coverage.Table that holds the cursor.
	cursorKey = "statements"
)

var (
	errDeposed  = errors.New("this node is no longer the leader")
	errNotFinal = errors.New("a billing cycle has ended, but its usage is not final")
)

// cursor is the progress of all leaders.
type cursor struct {
	// SinceMs is when the cluster began to issue statements. Earlier cycles are backfilled.
	SinceMs int64 `json:"since_ms"`
	// ThroughMs is the time up to which every cycle that has ended has its statement.
	ThroughMs int64 `json:"through_ms"`
	// Corrected is the term of the last clock correction that the other fields reflect.
	Corrected uint64 `json:"corrected,omitempty"`
	// Losses is the number of losses of documents that ThroughMs reflects.
	Losses int `json:"losses,omitempty"`
	// Attempts never shrinks. BeforeLoss is its value when Losses last changed.
	Attempts   attempts `json:"attempts,omitzero"`
	BeforeLoss attempts `json:"before_loss,omitzero"`
}

// readCursor returns the cursor, moved back to the start of any new clock correction or loss, and the version of its row.
func readCursor(log tables.Log, covered coverage.Coverage) (c cursor, version uint64) {
	c, version = storedCursor(log)
	return c.rewound(covered), version
}

func storedCursor(log tables.Log) (c cursor, version uint64) {
	row, _ := log.Row(coverage.Table, cursorKey)
	_ = json.Unmarshal(row.Value, &c) // without a cursor, all cycles are examined
	return c, row.Version
}

func (c cursor) rewound(covered coverage.Coverage) cursor {
	c.Attempts = c.Attempts.through(c.ThroughMs)
	known := c.Corrected
	for _, g := range covered.Corrections() {
		if g.Term > known {
			c.SinceMs, c.ThroughMs, c.Corrected = min(c.SinceMs, g.FromMs), min(c.ThroughMs, g.FromMs), max(c.Corrected, g.Term)
		}
	}
	if losses := documentLosses(covered); len(losses) != c.Losses {
		c.Losses, c.BeforeLoss = len(losses), c.Attempts
		firstMs, _ := covered.FirstMonth()
		for _, l := range losses {
			c.ThroughMs = min(c.ThroughMs, max(firstMs, l.WindowMs-1))
		}
	}
	return c
}

// Issuer stores the statements of the cycles that have become final, while its node leads.
type Issuer struct {
	Usage *usage.Service
	Leads func() bool
	// Limits returns the limits of an account with a plan, which need not be its current one, or nil if they are unknown.
	Limits func(account meter.Account, plan string) *limits.Set
	Logger *slog.Logger
	Delay  *Delay

	last examined
}

// examined is the result of visiting all accounts. It lets Step return immediately until a cycle can have ended.
type examined struct {
	finalMs, nextEndMs int64
	accounts, coverage uint64 // versions of tables
}

// Run calls Step until ctx ends.
func (is *Issuer) Run(ctx context.Context) {
	timer := time.NewTimer(stepEvery)
	defer timer.Stop()
	for sleep.Until(ctx, timer.C) {
		delay := stepEvery
		is.Delay.begin()
		err := is.Step(ctx)
		is.Delay.settle(cmp.Or(err, is.checkFinal()))
		if err != nil && ctx.Err() == nil && is.Leads() {
			is.Logger.Warn("cannot issue all statements; retrying", "err", err)
			delay = retryAfter
		}
		timer.Reset(delay)
	}
}

// checkFinal returns an error while the leader waits for the watermark to pass the end of a cycle.
func (is *Issuer) checkFinal() error {
	if endMs := is.last.nextEndMs; endMs != 0 && is.Leads() && is.Usage.Clock.Now().UnixMilli() >= endMs {
		return errNotFinal
	}
	return nil
}

// Step issues the statements that are due. Calls must not overlap.
func (is *Issuer) Step(ctx context.Context) error {
	if !is.Leads() {
		return nil
	}
	log := is.Usage.Log
	now := examined{finalMs: is.Usage.Archive.Watermark().FinalMs}
	now.accounts, now.coverage = log.TableVersion(accounts.Table)+log.TableVersion(attribution.Table), log.TableVersion(coverage.Table)
	if now.finalMs == 0 || now.finalMs > is.Usage.Clock.Now().UnixMilli() || is.last.holds(now) {
		return nil
	}
	if err := log.ReadIndex(ctx); err != nil { // for the statements of the previous leader
		return err
	}
	covered := coverage.Read(log)
	firstMs, known := covered.FirstMonth()
	if !known {
		return nil
	}
	p := &pass{Issuer: is, store: store{is.Usage}, covered: covered, corrections: covered.Corrections(), finalMs: now.finalMs}
	if err := p.run(ctx, firstMs); err != nil {
		return err
	}
	now.nextEndMs = p.nextEndMs
	is.last = now
	return nil
}

// holds reports whether no cycle can have ended since e. That of a new account ends at a quarter hour, like every cycle.
func (e examined) holds(now examined) bool {
	return now.coverage == e.coverage && now.finalMs < e.nextEndMs && (now.accounts == e.accounts || now.finalMs < meter.NextQuarter(e.finalMs))
}

// pass issues the statements of the cycles that end after the cursor, up to finalMs.
type pass struct {
	*Issuer
	store       store
	covered     coverage.Coverage
	corrections []coverage.Gap
	cursor      cursor
	version     uint64 // of the cursor's row
	finalMs     int64
	nextEndMs   int64 // the first end of a cycle after finalMs
}

// bill is a cycle of an account.
type bill struct {
	account meter.Account
	life    attribution.Life
	// Cycle has the regular bounds, by which usage is read. An account has none before its sign-up.
	cycle.Cycle
}

func (p *pass) run(ctx context.Context, firstMs int64) (err error) {
	p.cursor, p.version = readCursor(p.Usage.Log, p.covered)
	if p.version == 0 {
		p.cursor.SinceMs, p.cursor.ThroughMs = p.finalMs, firstMs
		if err := p.saveCursor(ctx, p.cursor); err != nil {
			return err
		}
	}
	due := p.findDue()
	byEnd := map[int64][]meter.Period{}
	for period := range due {
		byEnd[period.ToMs] = append(byEnd[period.ToMs], period)
	}
	// A period that cannot be read, for example because a file is lost, does not hold up the others.
	for _, endMs := range slices.Backward(slices.Sorted(maps.Keys(byEnd))) {
		var failure error
		for _, period := range byEnd[endMs] {
			for batch := range slices.Chunk(due[period], batchAccounts) {
				failure = cmp.Or(failure, p.issue(ctx, period, batch))
			}
		}
		if failure == nil {
			p.cursor.Attempts = p.cursor.Attempts.finish(endMs)
		}
		err = cmp.Or(err, failure)
	}
	if err != nil || len(due) == 0 {
		return err
	}
	p.cursor.ThroughMs, p.cursor.Attempts = p.finalMs, p.cursor.Attempts.through(p.finalMs)
	return p.saveCursor(ctx, p.cursor)
}

func (p *pass) saveCursor(ctx context.Context, next cursor) error {
	value, _ := json.Marshal(next) // plain data
	version, err := p.Usage.Log.Swap(ctx, tables.Put{Table: coverage.Table, Key: cursorKey, Value: value}, p.version, false)
	if err == nil {
		p.cursor, p.version = next, version
	}
	return err
}

// findDue visits all accounts, including deleted ones, and sets nextEndMs.
func (p *pass) findDue() map[meter.Period][]bill {
	due := map[meter.Period][]bill{}
	p.nextEndMs = meter.Month.End(meter.Month.Start(p.finalMs))
	fromMs := max(p.cursor.ThroughMs, p.finalMs-p.Usage.Retention[meter.Month].Milliseconds())
	p.Usage.Book.Sync()
	for id := range p.Usage.Book.Accounts("") {
		for _, b := range billsOf(p.Usage, id, meter.Period{FromMs: fromMs, ToMs: p.finalMs + 1}, usage.LifeMarginMs) {
			if b.ToMs <= p.finalMs {
				due[b.Period] = append(due[b.Period], b)
			} else {
				p.nextEndMs = min(p.nextEndMs, b.ToMs)
			}
		}
	}
	return due
}

// billsOf returns the cycles that overlap a period, for each incarnation of an ID that existed during them or within a margin.
func billsOf(u *usage.Service, id string, p meter.Period, marginMs int64) (list []bill) {
	record, _, _ := accounts.Read(u.Log, id) // a row that cannot be decoded has no settings
	history := u.Book.History(attribution.Subject{Kind: attribution.Account, ID: id})
	for n := 1; n <= history.Last().Incarnation; n++ {
		life, schedule := history.Life(n), record.Cycles[n]
		for atMs := p.FromMs; atMs < p.ToMs; {
			c := schedule.At(atMs)
			near := meter.Period{FromMs: c.FromMs - marginMs, ToMs: c.ToMs + marginMs}
			// An account that was created and deleted during a failover has no entry, or only one for its end.
			if life.Overlaps(near) || marginMs > 0 && slices.ContainsFunc(history, func(e attribution.Entry) bool { return !near.Intersect(instant(e.AtMs)).Empty() }) {
				list = append(list, bill{meter.Account{ID: id, Incarnation: n}, life, c})
			}
			atMs = c.ToMs
		}
	}
	return list
}

// issue stores the missing statements of some bills for one period. The bills are ordered by account.
func (p *pass) issue(ctx context.Context, period meter.Period, bills []bill) error {
	if ctx.Err() != nil || !p.Leads() {
		return errDeposed
	}
	revisions, err := p.nextRevisions(ctx, period, bills)
	if err != nil || len(revisions) == 0 {
		return err
	}
	selection := usage.Selection{ByAccount: true}
	for _, b := range bills {
		if revisions[b.account].number > 0 {
			selection.Accounts = append(selection.Accounts, b.account.ID)
		}
	}
	selection.Accounts = slices.Compact(selection.Accounts)
	report, err := p.Usage.Report(ctx, period, selection)
	switch {
	case err != nil:
		return err
	case !report.Final:
		return errors.New("the clock has gone back")
	case p.backfills(period) && report.HasExpired():
		return nil
	}
	rows := map[meter.Account][]usage.Row{}
	for _, row := range report.Rows {
		account := meter.Account{ID: row.Account, Incarnation: row.AccountIncarnation}
		rows[account] = append(rows[account], row)
	}
	late := p.isLate(period)
	for some := range slices.Chunk(bills, concurrentWrites) {
		if !p.Leads() {
			return errDeposed
		}
		if err := p.recordAttempt(ctx, accountRange{period, bills[0].account.ID, some[len(some)-1].account.ID}); err != nil {
			return err
		}
		errs := make([]error, len(some))
		var writes sync.WaitGroup
		for i, b := range some {
			next := revisions[b.account]
			r, own := ref{b.account, b.ToMs, next.number}, report.Only(rows[b.account])
			if r.revision > 0 && len(own.Rows) > 0 && own.Rows[0].App == "" {
				s := p.compose(r, b.billed(), own, late, next.reissued)
				p.addPeriods(ctx, &s.Statement, period)
				errs[i] = ctx.Err() // an interrupted split must not be stored
				if errs[i] == nil {
					writes.Go(func() { errs[i] = p.store.write(ctx, r, s) })
				}
			}
		}
		writes.Wait()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}

// backfills reports whether a cycle ended before the cluster issued statements, so that the present says nothing about it.
func (p *pass) backfills(period meter.Period) bool { return period.ToMs <= p.cursor.SinceMs }

// isLate reports whether the cluster has run for so long since the end of a cycle that its limits may have been changed.
func (p *pass) isLate(period meter.Period) bool {
	runningMs := p.finalMs - period.ToMs
	for _, g := range p.covered.Gaps(meter.Period{FromMs: period.ToMs, ToMs: p.finalMs}, p.Usage.Archive.Watermark(), p.finalMs) {
		if g.Kind.Unsampled() {
			runningMs -= g.ToMs - g.FromMs
		}
	}
	return runningMs > tolerableDelay.Milliseconds()
}

func (p *pass) compose(r ref, c cycle.Cycle, report usage.Report, late, reissued bool) *stored {
	s := &stored{Corrected: p.cursor.Corrected, Losses: p.cursor.Losses, Statement: Statement{
		ID: r.id(), Account: r.account.ID, Incarnation: r.account.Incarnation, Month: c.Month, Timezone: c.Zone,
		Revision: r.revision, Reissued: reissued, Issued: p.Usage.Clock.Now().UTC().Truncate(time.Second), Report: report.Since(timeOf(c.FromMs)),
	}}
	if !p.backfills(c.Period) && !reissued {
		if !late {
			s.Limits = p.Limits(r.account, s.Rows[0].Plan)
		}
		return s
	}
	s.StoredBytesIncomplete = true
	for i := range s.Rows {
		s.Rows[i].StoredBytes, s.Rows[i].RetainedBytes = 0, 0
	}
	return s
}
