package meter

import "slices"

// A series is dormant while nothing is open and no node reports its app. Samples skip it. It is visited only when one of its active
// intervals ends, so a customer that has left costs at most four visits.

// adopt adds a series that was created or resumed.
func (ac *accrual) adopt(name string, s *series) {
	ac.state.keep(name, s)
	ac.latestMs = max(ac.latestMs, s.atMs)
	if region, _, ok := SplitRegionSeries(name); ok {
		ac.regions[region] = struct{}{}
	}
	if s.dormant {
		ac.schedule(s)
	} else {
		ac.awake = append(ac.awake, s)
	}
}

// wake makes a series take part in samples again. It had nothing open until atMs.
func (ac *accrual) wake(s *series, atMs int64) {
	if !s.dormant {
		return
	}
	s.dormant, s.dueMs = false, 0
	ac.close(s, s.rest(atMs))
	ac.awake = append(ac.awake, s)
}

// retireIdle ends a round, and makes the series dormant that had no part in it.
func (ac *accrual) retireIdle() {
	ac.awake = slices.DeleteFunc(ac.awake, func(s *series) bool {
		s.dormant = s.apps == nil && s.regional == 0 && s.last == (Now{}) && !s.now[Minute].Active()
		s.apps, s.fresh, s.regional = nil, false, 0
		if s.dormant {
			s.rewrite(false)
			ac.schedule(s)
		}
		return s.dormant
	})
}

// schedule arranges for the finest active interval of a dormant series to be closed.
func (ac *accrual) schedule(s *series) {
	s.dueMs = 0
	for u := Month; u >= Hour; u-- {
		if s.now[u].Active() {
			s.dueMs = u.End(u.Start(s.atMs))
		}
	}
	if s.quarter.Active() {
		s.dueMs = quarterStart(s.atMs) + quarterMs
	}
	if s.dueMs == 0 {
		return
	}
	if ac.due[s.dueMs] == nil {
		ac.due[s.dueMs] = map[*series]struct{}{}
	}
	ac.due[s.dueMs][s] = struct{}{}
}

// closeDormant closes the active intervals of dormant series that have ended.
func (ac *accrual) closeDormant() {
	nowMs := ac.nowMs
	for dueMs, scheduled := range ac.due {
		if dueMs > nowMs {
			continue
		}
		delete(ac.due, dueMs)
		for s := range scheduled {
			if s.dueMs == dueMs && s.chunk != nil {
				ac.close(s, s.rest(nowMs))
				ac.schedule(s)
			}
		}
	}
}

// rest advances a series that has nothing open, however far, and returns the intervals that have ended. That time counts toward their means.
func (s *series) rest(toMs int64) []closed {
	fromMs := s.atMs
	if toMs <= fromMs {
		return nil
	}
	addZeros := func(u Unit, from, to int64) {
		if to > from {
			s.now[u].sample(Now{}, to-from, to)
		}
	}
	// The running row of a unit ends where that of the next finer unit begins.
	rowEnd := func(u Unit) int64 {
		if u == Minute {
			return toMs
		}
		return (u - 1).Start(toMs)
	}
	for u, from := Minute, fromMs; u < numUnits; u++ {
		end := u.End(u.Start(fromMs))
		addZeros(u, from, min(end, rowEnd(u)))
		from = end
	}
	done := s.closeIntervals(toMs, nil)
	for u := Minute; u < numUnits && u.Start(toMs) > fromMs; u++ {
		addZeros(u, u.Start(toMs), rowEnd(u))
	}
	s.atMs = toMs
	return done
}

// forgetEveryMs is how often unused boots and series are looked for.
const forgetEveryMs = 30_000

// forget drops unused boots and series. All series are visited only after a boot has expired, and once per month.
func (m *Meter) forget(b *Board) {
	m.baselines.noteAlive(m.sampler.boots)
	m.baselines.noteAlive(b.members)
	nowMs := m.accrual.nowMs
	if nowMs/forgetEveryMs == m.forgotMs/forgetEveryMs {
		return
	}
	m.forgotMs = nowMs
	m.sampler.dropUnusedLinks()
	expired := m.baselines.expireBoots()
	// A series stays until its last month is final, so that a new leader does not mistake its rows for orphans.
	if month := Month.Start(nowMs); (m.finalMs == 0 || m.finalMs >= month) && (expired || m.sweptMonth != month) {
		m.sweptMonth = month
		m.state.dropIdle()
	}
}
