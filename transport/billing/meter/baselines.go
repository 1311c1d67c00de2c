package meter

import (
	"maps"
	"slices"
	"strings"
)

// An app's series has a baseline for each boot: how much of that boot's counters its rows include. An account adds the increases of its
// apps, and its baselines are the sums of theirs. Apps and accounts are committed at different times, so a new leader compares the two, and
// learns what an account has missed or has counted ahead of its apps.
//
// That comparison is valid only if both sides agree on the account's apps. Each app's series therefore names its account, and the series that
// take part in a move are marked until all of them are committed. Without such evidence, an account never receives the difference.

// baselines keeps the baselines of accounts consistent with those of their apps.
type baselines struct {
	accrual *accrual
	state   *stateWriter
	assign  func(app string) Assignment

	moving     []*series // those with series.movedFrom
	debts      map[baselineKey]*debt
	bootSeenMs map[string]int64 // when each boot that has a baseline was last alive

	// These are from the committed watermark. tick is 0 unless Meter.HoldBaselines was called.
	tick      uint64
	lastTicks map[string]uint64
	gateways  Gateways
}

// ownAccount is series.account in an account's series. It shows that this version has written the baselines.
const ownAccount = "*"

// baselineKey identifies one baseline.
type baselineKey struct {
	series *series
	boot   string
}

// debt is what an account has counted ahead of its apps. Their next increases repay it.
type debt struct {
	Counters
	doubtful bool // it may be the whole usage of an app that has left, so only the first sample repays it
}

// credit is what an account has missed.
type credit struct {
	series *series
	missed Counters
}

// moveBaselines makes an app's series a member of an account. It returns the previous account, or nil. Past usage stays there.
func (bl *baselines) moveBaselines(app, to *series) (from *series) {
	if to.account == "" {
		to.account = ownAccount
		to.rewrite(false)
	}
	previous := app.account
	if previous == to.name {
		return nil
	}
	app.account = to.name
	app.rewrite(false)
	if previous == "" || len(app.boots) == 0 {
		return nil
	}
	from = bl.accrual.series(previous)
	for i := range app.boots {
		b := &app.boots[i]
		from.boot(b.id, b.seenMs).counted.sub(&b.counted)
		to.boot(b.id, b.seenMs).counted.Add(&b.counted)
	}
	for _, s := range [...]*series{app, from, to} {
		bl.markMoving(s, previous)
	}
	return from
}

func (bl *baselines) markMoving(s *series, from string) {
	s.movedFrom = from
	s.rewrite(true)
	s.chunk.require()
	bl.moving = append(bl.moving, s)
}

// confirmMoves removes the marks of all moves. They must be completely committed.
func (bl *baselines) confirmMoves() {
	for _, s := range bl.moving {
		if s.chunk != nil {
			s.movedFrom = ""
			s.rewrite(true)
		}
	}
	bl.moving = nil
}

// reconcileAccounts compares the baselines of the resumed accounts with those of their apps. It records their debts, and returns their credits.
func (bl *baselines) reconcileAccounts() (credits []credit) {
	sums, doubtful := bl.sumBaselines()
	for s := range bl.state.allSeries {
		if s.movedFrom != "" {
			doubtful[s.name] = true
			bl.markMoving(s, s.movedFrom)
		}
		if strings.HasPrefix(s.name, AccountSeries("")) && sums[s.name] == nil {
			sums[s.name] = new(series)
		}
	}
	bl.debts = map[baselineKey]*debt{}
	for name, apps := range sums {
		account := bl.state.find(name)
		if account == nil {
			account = bl.accrual.series(name)
		} else if account.account == "" {
			doubtful[name] = true
		}
		if account.account == "" {
			account.account = ownAccount
			account.rewrite(false)
		}
		if missed := bl.reconcile(account, apps, doubtful[name]); missed != (Counters{}) {
			bl.accrual.wake(account, bl.accrual.previousMs)
			credits = append(credits, credit{account, missed})
		}
	}
	return credits
}

// sumBaselines adds up the baselines of each account's apps. doubtful has the accounts whose own baselines may cover other apps.
func (bl *baselines) sumBaselines() (sums map[string]*series, doubtful map[string]bool) {
	sums, doubtful = map[string]*series{}, map[string]bool{}
	for app, s := range bl.latestIncarnations() {
		if len(s.boots) == 0 {
			continue
		}
		if s.account == "" { // it was stored without a seriesAttachment
			s.account = bl.assign(app).Account.Series()
			s.rewrite(false)
			doubtful[s.account] = true
		} else if s.movedFrom != "" {
			doubtful[s.account], doubtful[s.movedFrom] = true, true
		}
		if sums[s.account] == nil {
			sums[s.account] = new(series)
		}
		for i := range s.boots {
			b := &s.boots[i]
			total := sums[s.account].boot(b.id, b.seenMs)
			total.seenMs = max(total.seenMs, b.seenMs)
			total.counted.Add(&b.counted)
		}
	}
	return sums, doubtful
}

// reconcile raises the baselines of an account to the sums of its apps, and returns the usage that it has missed.
func (bl *baselines) reconcile(account, apps *series, doubtful bool) (missed Counters) {
	known := len(account.boots)
	for i := range apps.boots {
		account.boot(apps.boots[i].id, apps.boots[i].seenMs)
	}
	for i := range account.boots {
		own := &account.boots[i]
		sum := apps.boot(own.id, 0)
		if own.counted == sum.counted {
			continue
		}
		behind, ahead := sum.counted, own.counted
		behind.sub(&own.counted)
		ahead.sub(&sum.counted)
		own.counted.Add(&behind)
		account.rewrite(false)
		forgotten := i >= known && bl.accrual.nowMs-sum.seenMs >= bootsKept // only the account's chunk was committed without that boot
		if !doubtful && !forgotten {
			missed.Add(&behind)
		}
		if ahead != (Counters{}) {
			bl.debts[baselineKey{account, own.id}] = &debt{ahead, doubtful}
		}
	}
	return missed
}

// recentMs is how old the committed baseline of an app can be that was active until the leader changed.
const recentMs = writeEvery + 10_000

// repaysLast reports whether an app that has moved in this round was idle on a boot before. A debt of its former account is then most likely
// the usage of the other apps, so those repay it first.
func (bl *baselines) repaysLast(l *appLink, boot string) bool {
	return l.former != nil && bl.debts[baselineKey{l.former, boot}] != nil &&
		!slices.ContainsFunc(l.own.boots, func(b sum) bool { return b.id == boot && bl.accrual.nowMs-b.seenMs <= recentMs })
}

// repayDebt reduces an app's increase by what its account has already counted.
func (bl *baselines) repayDebt(l *appLink, boot string, increase *Counters) {
	if len(bl.debts) == 0 {
		return
	}
	key := baselineKey{l.account, boot}
	if l.former != nil {
		key.series = l.former
	}
	d := bl.debts[key]
	if d == nil {
		return
	}
	var repaid Counters
	for i := range repaid {
		repaid[i] = min(d.Counters[i], increase[i])
	}
	increase.sub(&repaid)
	key.series.boot(boot, bl.accrual.nowMs).counted.sub(&repaid)
	key.series.touch(false, peaksRow)
	if d.sub(&repaid); d.Counters == (Counters{}) {
		delete(bl.debts, key)
	}
}

// writeOffDebts drops the doubtful debts at the end of the first sample of a term.
func (bl *baselines) writeOffDebts() {
	for key, d := range bl.debts {
		if d.doubtful {
			key.series.boot(key.boot, bl.accrual.nowMs).counted.sub(&d.Counters)
			delete(bl.debts, key)
		}
	}
}

// latestIncarnations returns the series that has the baselines of each app ID.
func (bl *baselines) latestIncarnations() map[string]*series {
	latest, numbers := map[string]*series{}, map[string]int{}
	for s := range bl.state.allSeries {
		if app, n, ok := cutIncarnation(s.name, AppSeries("")); ok && n > numbers[app] {
			latest[app], numbers[app] = s, n
		}
	}
	return latest
}

// recall notes the boots of a resumed series.
func (bl *baselines) recall(s *series) {
	for i := range s.boots {
		b := &s.boots[i]
		bl.bootSeenMs[b.id] = max(bl.bootSeenMs[b.id], b.seenMs)
	}
}

// noteAlive renews the baselines of boots.
func (bl *baselines) noteAlive(boots []string) {
	for _, id := range boots {
		bl.bootSeenMs[id] = bl.accrual.nowMs
	}
}

// expireBoots drops the baselines of boots that have long been gone, and reports whether there were any. A live boot keeps its baselines,
// because it may report an idle app again at any time.
func (bl *baselines) expireBoots() bool {
	boots := len(bl.bootSeenMs)
	maps.DeleteFunc(bl.bootSeenMs, func(id string, seenMs int64) bool { return bl.accrual.nowMs-seenMs > bootsKept && !bl.held(id) })
	if len(bl.bootSeenMs) == boots {
		return false
	}
	expired := func(boot string) bool { _, known := bl.bootSeenMs[boot]; return !known }
	maps.DeleteFunc(bl.debts, func(key baselineKey, _ *debt) bool { return expired(key.boot) })
	for s := range bl.state.allSeries {
		before := len(s.boots)
		s.boots = slices.DeleteFunc(s.boots, func(b sum) bool { return expired(b.id) })
		if len(s.boots) < before {
			s.chunk.touch(false, checkpointRow)
		}
	}
	return true
}
