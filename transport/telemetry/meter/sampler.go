package meter

import (
	"maps"
	"slices"
	"strings"
)

// sampler holds what Sample reuses from one second to the next. With many apps, a sample's cost is cache misses. So it first collects
// the board's figures in the small appLinks, and then visits each series once.
type sampler struct {
	apps     map[string]*appLink
	round    uint64
	linked   []*appLink // in this round
	boots    []string   // of this round
	last     []*appLink // the links of the last report, which the next one most likely repeats
	forgotMs int64
	cluster  Now // of this round
}

// appLink connects an app to its own series and to its account's, and holds its figures of one round.
type appLink struct {
	round        uint64 // of the last sample that had the app
	name         string
	now          Now
	counters     []*Counters // by position in sampler.boots; nil for a boot without the app
	accountID    string
	incarnation  int
	own, account *series
	sibling      *appLink // the next app of the account in this round
}

// Sample records the state of the board. If the clock goes back, time stands still until it has caught up.
func (m *Meter) Sample(nowMs int64, b *Board) {
	k := &m.sampler
	k.round++
	k.linked = k.linked[:0]
	k.boots = slices.AppendSeq(k.boots[:0], maps.Keys(b.boots))
	var moves []func()
	for position, id := range k.boots {
		boot := b.boots[id]
		k.last = append(k.last, make([]*appLink, max(0, len(boot.apps)-len(k.last)))...)
		for i := range boot.apps {
			app, l := &boot.apps[i], k.last[i]
			if l == nil || l.name != app.ID {
				l = k.apps[app.ID]
			}
			l = m.link(nowMs, app.ID, l, &moves)
			k.last[i], l.counters[position] = l, &app.Counters
			if boot.goneMs == 0 {
				l.now.Connections += app.Connections
			}
		}
	}
	for _, p := range b.counted() {
		for app, n := range p.Open {
			m.link(nowMs, app, k.apps[app], &moves).now.Channels += n
		}
	}
	for _, move := range moves {
		move()
	}
	m.collectRegions(b)
	m.collectCluster(nowMs)
	late := b.Late(nowMs)
	unvisited := 0
	for i := range m.chunks {
		unvisited += len(m.chunks[i].series)
	}
	visit := func(s *series) {
		if s.round != k.round {
			s.round = k.round
			unvisited--
			m.visit(nowMs, s, late)
		}
	}
	for _, l := range k.linked { // in the order of the reports, and so of memory
		visit(l.own)
		visit(l.account)
	}
	for i := 0; i < len(m.chunks) && unvisited > 0; i++ {
		for _, s := range m.chunks[i].series {
			visit(s)
		}
	}
	m.forget(nowMs)
	m.pack()
}

// link returns an app's link for this round, given its previous one or nil. It asks for the account once per round, because the answer
// may change at any time.
func (m *Meter) link(nowMs int64, app string, l *appLink, moves *[]func()) *appLink {
	k := &m.sampler
	if l != nil && l.round+1 < k.round { // it may have been replaced
		l = k.apps[app]
	}
	if l != nil && l.round == k.round {
		return l
	}
	account, incarnation := m.account(app), m.Incarnations.of(app)
	switch {
	case l == nil || l.round+1 != k.round || l.own.chunk == nil || l.account.chunk == nil:
		if l != nil {
			l.round = 0
		}
		name := strings.Clone(app) // app is part of a whole report
		l = &appLink{name: name, incarnation: incarnation, own: m.appSeries(nowMs, name, incarnation), account: m.series(nowMs, AccountSeries(account))}
		k.apps[name] = l
	case l.accountID != account:
		from := l.account
		l.account = m.series(nowMs, AccountSeries(account))
		*moves = append(*moves, func() { moveBaselines(l.own, from, l.account) })
	}
	if l.incarnation != incarnation {
		l.incarnation, l.own = incarnation, m.appSeries(nowMs, app, incarnation)
	}
	l.accountID, l.round, l.now = account, k.round, Now{}
	l.counters = append(l.counters[:0], make([]*Counters, len(k.boots))...)
	k.linked = append(k.linked, l)
	l.own.apps, l.sibling, l.account.apps = l, l.account.apps, l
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

// eachApp yields the links of the apps that count toward a series in this round.
func (s *series) eachApp(yield func(*appLink) bool) {
	for l := s.apps; l != nil && yield(l) && l.own != s; l = l.sibling {
	}
}

// visit closes the intervals of a series that have ended, and records the figures of this round. While a node is late, the number of
// connections stays as it is.
func (m *Meter) visit(nowMs int64, s *series, late bool) {
	now := Now{Connections: s.regional}
	if s.name == ClusterSeries {
		now = m.sampler.cluster
	}
	for l := range s.eachApp {
		now = Now{now.Channels + l.now.Channels, now.Connections + l.now.Connections}
	}
	if late && !s.fresh {
		now.Connections = s.last.Connections
	}
	at, was := max(nowMs, s.atMs), s.last
	changed, needs := now != was || now != (Now{}), peaksRow
	if at/minuteMs != s.atMs/minuteMs {
		needs = checkpointRow
		for _, done := range s.pass(at, nil) {
			if changed = true; done.row.Active() {
				m.ended(s.name, &done)
			}
		}
	}
	extreme := s.sample(at, now)
	for position, boot := range m.sampler.boots {
		var total Counters
		reported := false
		for l := range s.eachApp {
			if c := l.counters[position]; c != nil {
				total.Add(c)
				reported = true
			}
		}
		if reported && s.count(nowMs, boot, &total) {
			changed = true
		}
	}
	if s.apps, s.fresh, s.regional = nil, false, 0; changed || extreme {
		s.touch(extreme, needs)
	}
}

// moveBaselines moves what an app's boots have counted so far to its new account. Past usage stays with the previous account.
func moveBaselines(app, from, to *series) {
	for i := range app.boots {
		n := &app.boots[i]
		from.boot(n.id, n.seenMs).counted.sub(&n.counted)
		to.boot(n.id, n.seenMs).counted.Add(&n.counted)
		from.touch(true, deltaRow)
		to.touch(true, deltaRow)
	}
}

// forgetEveryMs is how often unused boots and series are dropped.
const forgetEveryMs = 30_000

// forget drops boots that have long been gone, and series without activity.
func (m *Meter) forget(nowMs int64) {
	k := &m.sampler
	if nowMs/forgetEveryMs == k.forgotMs/forgetEveryMs {
		return
	}
	k.forgotMs = nowMs
	for i := range m.chunks {
		c := &m.chunks[i]
		for name, s := range c.series {
			boots := len(s.boots)
			if s.boots = slices.DeleteFunc(s.boots, func(b sum) bool { return nowMs-b.seenMs > bootsKept }); len(s.boots) < boots {
				c.log.needs = checkpointRow
			}
			if s.idle() {
				delete(c.series, name)
				s.chunk = nil
				c.touch(false, checkpointRow)
			}
		}
	}
	maps.DeleteFunc(k.apps, func(_ string, l *appLink) bool { return l.round != k.round })
	k.last = nil
}

// touch marks a chunk as changed.
func (c *chunk) touch(urgent bool, needs rowKind) {
	c.log.needs = max(c.log.needs, needs)
	c.changed, c.urgent = true, c.urgent || urgent
	c.tick++
}
