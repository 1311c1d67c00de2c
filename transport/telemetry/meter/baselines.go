package meter

import (
	"slices"
	"strings"
)

// An app's series has a baseline for each boot: how much of that boot's counters its rows include. An account adds the increases of its
// apps, and its baselines are the sums of theirs. Apps and accounts are committed at different times, so a new leader compares the two, and
// learns what an account has missed or has counted ahead of its apps.
//
// That comparison is valid only if both sides agree on the account's apps. Each app's series therefore names its account, and the series that
// take part in a move are marked until all of them are committed. Without such evidence, an account never receives the difference.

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
func (m *Meter) moveBaselines(app, to *series) (from *series) {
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
	from = m.series(previous)
	for i := range app.boots {
		b := &app.boots[i]
		from.boot(b.id, b.seenMs).counted.sub(&b.counted)
		to.boot(b.id, b.seenMs).counted.Add(&b.counted)
	}
	for _, s := range [...]*series{app, from, to} {
		m.markMoving(s, previous)
	}
	return from
}

func (m *Meter) markMoving(s *series, from string) {
	s.movedFrom = from
	s.rewrite(true)
	s.chunk.require()
	m.moving = append(m.moving, s)
}

// confirmMoves removes the marks of moves that are completely committed.
func (m *Meter) confirmMoves() {
	if len(m.moving) == 0 || !m.settled() {
		return
	}
	for _, s := range m.moving {
		if s.chunk != nil {
			s.movedFrom = ""
			s.rewrite(true)
		}
	}
	m.moving = nil
}

// reconcileAccounts compares the baselines of the resumed accounts with those of their apps. It records their debts, and returns their credits.
func (m *Meter) reconcileAccounts() (credits []credit) {
	sums, doubtful := m.sumBaselines()
	for s := range m.allSeries {
		if s.movedFrom != "" {
			doubtful[s.name] = true
			m.markMoving(s, s.movedFrom)
		}
		if strings.HasPrefix(s.name, AccountSeries("")) && sums[s.name] == nil {
			sums[s.name] = new(series)
		}
	}
	m.debts = map[baselineKey]*debt{}
	for name, apps := range sums {
		account := m.find(name)
		if account == nil {
			account = m.series(name)
		} else if account.account == "" {
			doubtful[name] = true
		}
		if account.account == "" {
			account.account = ownAccount
			account.rewrite(false)
		}
		if missed := m.reconcile(account, apps, doubtful[name]); missed != (Counters{}) {
			m.wake(account, m.sampler.previousMs)
			credits = append(credits, credit{account, missed})
		}
	}
	return credits
}

// sumBaselines adds up the baselines of each account's apps. doubtful has the accounts whose own baselines may cover other apps.
func (m *Meter) sumBaselines() (sums map[string]*series, doubtful map[string]bool) {
	sums, doubtful = map[string]*series{}, map[string]bool{}
	for app, s := range m.latestIncarnations() {
		if len(s.boots) == 0 {
			continue
		}
		if s.account == "" { // a released version wrote it
			s.account = m.assign(app).Account.Series()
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
func (m *Meter) reconcile(account, apps *series, doubtful bool) (missed Counters) {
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
		forgotten := i >= known && m.sampler.nowMs-sum.seenMs >= bootsKept // only the account's chunk was committed without that boot
		if !doubtful && !forgotten {
			missed.Add(&behind)
		}
		if ahead != (Counters{}) {
			m.debts[baselineKey{account, own.id}] = &debt{ahead, doubtful}
		}
	}
	return missed
}

// recentMs is how old the committed baseline of an app can be that was active until the leader changed.
const recentMs = writeEvery + 10_000

// repaysLast reports whether an app that has moved in this round was idle on a boot before. A debt of its former account is then most likely
// the usage of the other apps, so those repay it first.
func (m *Meter) repaysLast(l *appLink, boot string) bool {
	return l.former != nil && m.debts[baselineKey{l.former, boot}] != nil &&
		!slices.ContainsFunc(l.own.boots, func(b sum) bool { return b.id == boot && m.sampler.nowMs-b.seenMs <= recentMs })
}

// repayDebt reduces an app's increase by what its account has already counted.
func (m *Meter) repayDebt(l *appLink, boot string, increase *Counters) {
	if len(m.debts) == 0 {
		return
	}
	key := baselineKey{l.account, boot}
	if l.former != nil {
		key.series = l.former
	}
	d := m.debts[key]
	if d == nil {
		return
	}
	var repaid Counters
	for i := range repaid {
		repaid[i] = min(d.Counters[i], increase[i])
	}
	increase.sub(&repaid)
	key.series.boot(boot, m.sampler.nowMs).counted.sub(&repaid)
	key.series.touch(false, peaksRow)
	if d.sub(&repaid); d.Counters == (Counters{}) {
		delete(m.debts, key)
	}
}

// settleAccounts ends the first sample of a term: it adds the credits, and writes off the doubtful debts.
func (m *Meter) settleAccounts(credits []credit) {
	if m.sampler.round > 1 {
		return
	}
	for i := range credits {
		credits[i].series.add(&credits[i].missed)
	}
	for key, d := range m.debts {
		if d.doubtful {
			key.series.boot(key.boot, m.sampler.nowMs).counted.sub(&d.Counters)
			delete(m.debts, key)
		}
	}
}
