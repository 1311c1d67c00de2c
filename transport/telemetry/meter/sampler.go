package meter

import (
	"maps"
	"slices"
	"strings"
)

// sampler holds what Sample reuses from one second to the next. With many apps, a sample's cost is cache misses. So it first collects
// the board's figures in the small appLinks, and then visits each series once.
type sampler struct {
	apps    map[string]*appLink
	round   uint64
	linked  []*appLink // in this round
	boots   []string   // of this round
	last    []*appLink // the links of the last report, which the next one most likely repeats
	peaked  []*series  // that have reached the peak of their hour in this round
	cluster Now        // of this round
	counted []string   // the apps whose counters have grown in this round; it may repeat one

	deferred []reportedApp // of this round; see repaysLast

	nowMs int64 // of this round, or of the last one
	// previousMs is the time of the previous round, up to which a dormant series had nothing open. After a gap, it is nowMs.
	previousMs int64
	// floorMs is the start of the running minute. Earlier minutes may be final.
	floorMs int64
}

// appLink connects an app to the series that it counts toward, and holds its figures of one round.
type appLink struct {
	round      uint64 // of the last sample that had the app
	name       string
	now        Now
	counters   []*Counters // by position in sampler.boots; nil for a boot without the app
	assignment Assignment

	own, account *series
	share        *series  // nil unless the app has moved
	former       *series  // the account that the app has left in this round, or nil
	sibling      *appLink // the next app of the account in this round
}

// Assignment says whose usage an app's is.
type Assignment struct {
	Incarnation int
	Account     Account
	// Moved means that this incarnation has had another account, so that its usage is also recorded in shares.
	Moved bool
	// Ended means that the app was deleted. Its last usage is committed immediately, before another app can get the ID.
	Ended bool
}

func (m *Meter) assign(app string) Assignment {
	if m.Recorded != nil {
		if a, ok := m.Recorded(app); ok {
			return a
		}
	}
	account := m.account(app)
	return Assignment{Incarnation: m.Incarnations.OfApp(app), Account: Account{account, m.Incarnations.OfAccount(account)}}
}

// Sample records the state of the board. If the clock goes back, time stands still until it has caught up.
func (m *Meter) Sample(nowMs int64, b *Board) {
	k := &m.sampler
	k.begin(nowMs, b)
	var credits []credit
	if k.round == 1 {
		credits = m.reconcileAccounts()
	}
	m.confirmMoves()
	m.closeDormant()
	m.linkApps(b)
	m.collectRegions(b)
	m.collectCluster()
	late := b.Late(k.nowMs)
	for _, l := range k.linked { // in the order of the reports, and so of memory
		m.visit(l.own, late)
		m.visit(l.account, late)
		if l.share != nil {
			m.record(l.share, l.own.last)
		}
		m.countIncreases(l)
	}
	for _, a := range k.deferred {
		m.countIncrease(a)
	}
	for _, s := range m.awake {
		m.visit(s, late && !isShare(s.name))
	}
	m.settleAccounts(credits)
	m.explainPeaks(b)
	m.retireIdle()
	m.voidOrphans()
	m.forget(b)
	m.pack()
}

// Counted returns the apps whose counters have grown in the last sample. It may repeat an app, and is valid until the next sample.
func (m *Meter) Counted() []string { return m.sampler.counted }

// begin starts a round.
func (k *sampler) begin(nowMs int64, b *Board) {
	k.round++
	k.linked, k.counted, k.deferred = k.linked[:0], k.counted[:0], nil
	k.boots = slices.AppendSeq(k.boots[:0], maps.Keys(b.boots))
	if nowMs < k.floorMs && nowMs > k.floorMs-maxClockStepMs {
		nowMs = k.floorMs
	}
	if k.previousMs = k.nowMs; nowMs-k.previousMs > gapMax || nowMs < k.previousMs {
		k.previousMs = nowMs
	}
	k.nowMs, k.floorMs = nowMs, Minute.Start(nowMs)
}

// linkApps collects the figures of the board by app.
func (m *Meter) linkApps(b *Board) {
	k := &m.sampler
	for position, id := range k.boots {
		boot := b.boots[id]
		k.last = append(k.last, make([]*appLink, max(0, len(boot.apps)-len(k.last)))...)
		for i := range boot.apps {
			app, l := &boot.apps[i], k.last[i]
			if l == nil || l.name != app.ID {
				l = k.apps[app.ID]
			}
			l = m.link(app.ID, l)
			k.last[i], l.counters[position] = l, &app.Counters
			if boot.goneMs == 0 {
				l.now.Connections += app.Connections
			}
		}
	}
	for _, p := range b.counted() {
		for app, n := range p.Open {
			m.link(app, k.apps[app]).now.Channels += n
		}
	}
}

// link returns an app's link for this round, given its previous one or nil. It asks for the assignment once per round, because the answer
// may change at any time.
func (m *Meter) link(app string, l *appLink) *appLink {
	k := &m.sampler
	if l != nil && l.round+1 < k.round { // it may have been replaced
		l = k.apps[app]
	}
	if l != nil && l.round == k.round {
		return l
	}
	assignment := m.assign(app)
	if l == nil || l.round+1 != k.round {
		if l != nil {
			l.round = 0
		}
		l = &appLink{name: strings.Clone(app)} // app is part of a whole report
		k.apps[l.name] = l
	}
	if l.former = nil; l.own == nil || l.assignment != assignment {
		m.connect(l, assignment)
	}
	l.round, l.now = k.round, Now{}
	l.counters = append(l.counters[:0], make([]*Counters, len(k.boots))...)
	k.linked = append(k.linked, l)
	l.own.apps, l.sibling, l.account.apps = l, l.account.apps, l
	if l.share != nil {
		l.share.apps = l
	}
	return l
}

// connect finds the series of a link.
func (m *Meter) connect(l *appLink, a Assignment) {
	l.assignment, l.own, l.account, l.share = a, m.appSeries(l.name, a.Incarnation), m.series(a.Account.Series()), nil
	l.former = m.moveBaselines(l.own, l.account)
	if a.Ended {
		l.own.rewrite(true)
	}
	if a.Moved {
		l.share = m.shareSeries(l.own, a.Account)
	}
}

// find returns a series, or nil.
func (m *Meter) find(name string) *series { return m.chunk(name).series[name] }

// series returns a series that takes part in this round. It creates or wakes the series if necessary.
func (m *Meter) series(name string) *series {
	if s := m.find(name); s != nil {
		m.wake(s, m.sampler.previousMs)
		return s
	}
	return m.seriesFrom(m.sampler.nowMs, name)
}

// seriesFrom is series for one that had nothing open until atMs.
func (m *Meter) seriesFrom(atMs int64, name string) *series {
	s := m.find(name)
	if s != nil {
		m.wake(s, atMs)
		return s
	}
	s = newSeries(atMs)
	s.fresh = true
	m.adopt(name, s)
	return s
}

// eachApp yields the links of the apps that count toward a series in this round.
func (s *series) eachApp(yield func(*appLink) bool) {
	for l := s.apps; l != nil && yield(l) && l.account == s; l = l.sibling {
	}
}

// visit records what the apps of a series have open, once per round. While a node is late, the number of connections stays as it is.
func (m *Meter) visit(s *series, late bool) {
	if s.round == m.sampler.round {
		return
	}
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
	m.record(s, now)
}

// record closes the intervals of a series that have ended, and adds a sample.
func (m *Meter) record(s *series, now Now) {
	k := &m.sampler
	s.round = k.round
	at, changed := max(k.nowMs, s.atMs), now != s.last || now != (Now{})
	if at/minuteMs != s.atMs/minuteMs {
		m.close(s, s.pass(at, nil))
	}
	if now.Channels > max(s.now[Minute].Channels.Peak, s.now[Hour].Channels.Peak) {
		k.peaked = append(k.peaked, s)
	}
	if extreme := s.sample(at, now); changed || extreme {
		s.touch(extreme, peaksRow)
	}
}

// close queues the rows of intervals that have ended. Their periods are not final before the series is committed without them.
func (m *Meter) close(s *series, done []closed) {
	active := false
	for i := range done {
		if done[i].row.Active() {
			active = true
			m.ended(s.name, &done[i])
		}
	}
	s.rewrite(active)
	s.chunk.log.closed = true
	if active {
		s.chunk.require()
	}
}

// countIncreases adds what an app's counters have gained to the series of its link.
func (m *Meter) countIncreases(l *appLink) {
	k := &m.sampler
	for position, boot := range k.boots {
		switch {
		case l.counters[position] == nil:
		case m.repaysLast(l, boot):
			k.deferred = append(k.deferred, reportedApp{l, position})
		default:
			m.countIncrease(reportedApp{l, position})
		}
	}
}

// reportedApp is an app in the report of one boot.
type reportedApp struct {
	link     *appLink
	position int // in sampler.boots
}

func (m *Meter) countIncrease(a reportedApp) {
	k, l := &m.sampler, a.link
	boot := k.boots[a.position]
	increase, grew := l.own.count(k.nowMs, boot, l.counters[a.position])
	baseline := l.account.boot(boot, k.nowMs)
	if baseline.seenMs = k.nowMs; !grew {
		return
	}
	k.counted = append(k.counted, l.name)
	if l.assignment.Ended {
		l.own.touch(true, deltaRow)
	} else {
		l.own.touch(false, peaksRow)
	}
	if l.share != nil {
		l.share.add(&increase)
	}
	baseline.counted.Add(&increase)
	m.repayDebt(l, boot, &increase)
	l.account.add(&increase)
}

// touch marks a chunk as changed.
func (c *chunk) touch(urgent bool, needs rowKind) {
	c.log.needs = max(c.log.needs, needs)
	c.changed, c.urgent = true, c.urgent || urgent
	c.tick++
}
