package meter

import (
	"maps"
	"strings"
)

// sampler holds what Sample reuses from one second to the next, so that a sample does not allocate or hash per app.
type sampler struct {
	apps  map[string]*appLink
	round uint64
	links []*appLink // of the boots' apps, in the order in which they were visited
	sums  []accountSum
}

// appLink connects an app to its own series and to its account's.
type appLink struct {
	own, account *series
	accountID    string
	round        uint64 // of the last sample that had the app
}

// accountSum is what one boot has counted for all apps of an account.
type accountSum struct {
	account  *series
	counters Counters
}

// transfer is an app that has changed its account.
type transfer struct{ app, from, to *series }

// Sample records the state of the board. If the clock goes back, time stands still until it has caught up.
func (m *Meter) Sample(nowMs int64, b *Board) {
	k := &m.sampler
	k.round++
	var transfers []transfer
	link := func(app string) *appLink {
		l := k.apps[app]
		if l == nil || l.round != k.round {
			l = m.link(nowMs, app, l, &transfers)
		}
		return l
	}
	for _, p := range b.counted() {
		for app, n := range p.Open {
			l := link(app)
			l.own.next.Channels += n
			l.account.next.Channels += n
		}
	}
	boots := make([]string, 0, len(b.boots))
	k.links = k.links[:0]
	for id, boot := range b.boots {
		boots = append(boots, id)
		for i := range boot.apps {
			l := link(boot.apps[i].ID)
			k.links = append(k.links, l)
			if boot.goneMs == 0 {
				l.own.next.Connections += boot.apps[i].Connections
				l.account.next.Connections += boot.apps[i].Connections
			}
		}
	}
	late := b.Late(nowMs)
	for i := range m.chunks {
		for _, s := range m.chunks[i].series {
			if late && !s.fresh {
				s.next.Connections = s.last.Connections // until it is known which nodes are alive
			}
			m.advance(nowMs, s)
		}
	}
	for _, t := range transfers {
		t.apply()
	}
	links := k.links
	for _, id := range boots {
		apps := b.boots[id].apps
		k.count(nowMs, id, apps, links)
		links = links[len(apps):]
	}
	m.forget(nowMs)
	m.pack()
}

// link updates an app's link, which may be nil, for this round. It asks for the account only once, because the answer may change.
func (m *Meter) link(nowMs int64, app string, l *appLink, transfers *[]transfer) *appLink {
	k := &m.sampler
	account := m.account(app)
	switch {
	case l == nil || l.round+1 != k.round || l.own.chunk == nil || l.account.chunk == nil:
		l = &appLink{own: m.series(nowMs, AppSeries(app)), account: m.series(nowMs, AccountSeries(account))}
		if k.apps == nil {
			k.apps = map[string]*appLink{}
		}
		k.apps[strings.Clone(app)] = l // the name is part of a whole report
	case l.accountID != account:
		to := m.series(nowMs, AccountSeries(account))
		*transfers = append(*transfers, transfer{l.own, l.account, to})
		l.account = to
	}
	l.accountID, l.round = account, k.round
	return l
}

// series returns a series, which it creates if necessary.
func (m *Meter) series(nowMs int64, name string) *series {
	s := m.chunk(name).series[name]
	if s == nil {
		s = newSeries(nowMs)
		s.fresh = true
		m.keep(name, s)
	}
	return s
}

// advance closes the intervals of a series that have ended, and records the gauges of this round.
func (m *Meter) advance(nowMs int64, s *series) {
	nowMs = max(nowMs, s.atMs)
	var buffer [numUnits]closed
	done := buffer[:0]
	if nowMs/minuteMs != s.atMs/minuteMs {
		done = s.pass(nowMs, done)
	}
	for i := range done {
		if done[i].row.Active() {
			m.ended(s.name, &done[i])
		}
	}
	was, now := s.last, s.next
	s.next, s.fresh = Now{}, false
	if extreme := s.sample(nowMs, now); extreme || len(done) > 0 || now != was || now != (Now{}) {
		s.chunk.touch(extreme)
	}
}

// count adds the increase of one boot's counters to its apps and their accounts. links[i] belongs to apps[i].
func (k *sampler) count(nowMs int64, boot string, apps []App, links []*appLink) {
	k.sums = k.sums[:0]
	for i := range apps {
		l := links[i]
		if l.own.count(nowMs, boot, &apps[i].Counters) {
			l.own.chunk.touch(false)
		}
		if at := l.account.sumIndex; at < len(k.sums) && k.sums[at].account == l.account {
			k.sums[at].counters.Add(&apps[i].Counters)
		} else {
			l.account.sumIndex = len(k.sums)
			k.sums = append(k.sums, accountSum{l.account, apps[i].Counters})
		}
	}
	for i := range k.sums {
		if sum := &k.sums[i]; sum.account.count(nowMs, boot, &sum.counters) {
			sum.account.chunk.touch(false)
		}
	}
}

// apply moves the app's counter baselines to its new account. Past usage stays with the previous account.
func (t transfer) apply() {
	for boot, n := range t.app.boots {
		t.from.boot(boot, n.seenMs).counted.sub(&n.counted)
		t.to.boot(boot, n.seenMs).counted.Add(&n.counted)
		t.from.chunk.touch(true)
		t.to.chunk.touch(true)
	}
}

// forgetEveryMs is how often unused boots and series are dropped.
const forgetEveryMs = 10_000

// forget drops boots that have long been gone, and series without activity.
func (m *Meter) forget(nowMs int64) {
	if nowMs/forgetEveryMs == m.forgotMs/forgetEveryMs {
		return
	}
	m.forgotMs = nowMs
	for i := range m.chunks {
		c := &m.chunks[i]
		for name, s := range c.series {
			maps.DeleteFunc(s.boots, func(_ string, b *sum) bool { return nowMs-b.seenMs > bootsKept })
			if s.idle() {
				delete(c.series, name)
				s.chunk = nil
				c.touch(false)
			}
		}
	}
	maps.DeleteFunc(m.sampler.apps, func(_ string, l *appLink) bool { return l.round != m.sampler.round })
}

// touch marks a chunk as changed.
func (c *chunk) touch(urgent bool) {
	c.changed, c.urgent = true, c.urgent || urgent
	c.tick++
}
