package meter

import (
	"maps"
	"slices"
)

// A series is dormant while nothing is open and no node reports its app. Samples skip it. It is visited only when one of its active
// intervals ends, so a customer that has left costs at most four visits.

// adopt adds a series that was created or resumed.
func (m *Meter) adopt(name string, s *series) {
	if m.keep(name, s); s.dormant {
		m.schedule(s)
	} else {
		m.awake = append(m.awake, s)
	}
}

// wake makes a series take part in samples again. It had nothing open until atMs.
func (m *Meter) wake(s *series, atMs int64) {
	if !s.dormant {
		return
	}
	s.dormant, s.dueMs = false, 0
	m.close(s, s.rest(atMs))
	m.awake = append(m.awake, s)
}

// retireIdle ends a round, and makes the series dormant that had no part in it.
func (m *Meter) retireIdle() {
	m.awake = slices.DeleteFunc(m.awake, func(s *series) bool {
		s.dormant = s.apps == nil && s.regional == 0 && s.last == (Now{}) && !s.now[Minute].Active()
		s.apps, s.fresh, s.regional = nil, false, 0
		if s.dormant {
			s.rewrite(false)
			m.schedule(s)
		}
		return s.dormant
	})
}

// schedule arranges for the finest active interval of a dormant series to be closed.
func (m *Meter) schedule(s *series) {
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
	if m.due[s.dueMs] == nil {
		m.due[s.dueMs] = map[*series]struct{}{}
	}
	m.due[s.dueMs][s] = struct{}{}
}

// closeDormant closes the active intervals of dormant series that have ended.
func (m *Meter) closeDormant() {
	nowMs := m.sampler.nowMs
	for dueMs, scheduled := range m.due {
		if dueMs > nowMs {
			continue
		}
		delete(m.due, dueMs)
		for s := range scheduled {
			if s.dueMs == dueMs && s.chunk != nil {
				m.close(s, s.rest(nowMs))
				m.schedule(s)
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

// forget drops the baselines of boots that have long been gone, and series without activity. A live boot keeps its baselines, because it
// may report an idle app again at any time. All series are visited only after a boot has expired, and once per month.
func (m *Meter) forget(b *Board) {
	k := &m.sampler
	for _, ids := range [...][]string{k.boots, b.members} {
		for _, id := range ids {
			m.bootSeenMs[id] = k.nowMs
		}
	}
	if k.nowMs/forgetEveryMs == m.forgotMs/forgetEveryMs {
		return
	}
	m.forgotMs = k.nowMs
	maps.DeleteFunc(k.apps, func(_ string, l *appLink) bool { return l.round != k.round })
	k.last = nil

	boots, month := len(m.bootSeenMs), Month.Start(k.nowMs)
	maps.DeleteFunc(m.bootSeenMs, func(_ string, seenMs int64) bool { return k.nowMs-seenMs > bootsKept })
	// A series stays until its last month is final, so that a new leader does not mistake its rows for orphans.
	mayDrop := m.finalMs == 0 || m.finalMs >= month
	if len(m.bootSeenMs) == boots && (m.sweptMonth == month || !mayDrop) {
		return
	}
	if mayDrop {
		m.sweptMonth = month
	}
	expired := func(boot string) bool { _, known := m.bootSeenMs[boot]; return !known }
	maps.DeleteFunc(m.debts, func(key baselineKey, _ *debt) bool { return expired(key.boot) })
	for s := range m.allSeries {
		c, before := s.chunk, len(s.boots)
		if s.boots = slices.DeleteFunc(s.boots, func(b sum) bool { return expired(b.id) }); len(s.boots) < before {
			c.touch(false, checkpointRow)
		}
		if mayDrop && s.dormant && s.idle() {
			delete(c.series, s.name)
			s.chunk = nil
			c.touch(false, checkpointRow)
		}
	}
}
