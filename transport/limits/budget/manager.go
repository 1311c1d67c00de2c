package budget

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/actor/std/tick"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
	"innkeeper/channel/host"
	"innkeeper/transport/limits"
	"innkeeper/transport/limits/resources"
)

const (
	// A node with a memory limit looks for changes every checkEvery. Every node makes a new plan every planEvery.
	checkEvery = 100 * time.Millisecond
	planEvery  = time.Second
	// A plan takes about 3 µs for each app that holds memory. Small changes therefore wait for a pause that grows with those apps.
	pausePerApp = 500 * time.Microsecond
	maxPause    = 5 * time.Second
	// The pause ends after planEvery if an app would reach a retainedBytes limit by growing lookahead times as much as it has on this node
	// since the plan. Growth that waits for a whole pause thus exceeds a limit by at most 1/lookahead of it per node.
	lookahead = 16
	// repeatEvery is how often an unchanged report is sent again.
	repeatEvery = 5 * time.Second
	// reserveReturnsAfter is how long after a node has left the others begin to reserve memory for the next failure.
	reserveReturnsAfter = 5 * time.Minute
	// For settleTime after the members have changed, some channels are held twice, so new clients are not refused for the sake of the reserve.
	settleTime = time.Minute
	shedEvery  = 2 * time.Second
	// A node with a memory limit that holds more than largeTransfer sends no backlog to a new member before that has reported its size, or
	// has been silent for reportWait.
	largeTransfer = 4 << 20
	reportWait    = 3 * time.Second
)

// Member is a node that is not dead.
type Member struct {
	Node, Boot       string
	Gateway, Leaving bool
}

// Host is the part of *host.Host that a Manager uses.
type Host interface {
	Memory() *host.Accounting
	DropIdle(apps map[string]history.Idle) (dropped int)
	ResumeReplication()
}

// Config configures a Manager.
type Config struct {
	Boot     string
	Replicas int
	Guard    *resources.Guard // nil if the node has no memory limit
	Limiters *limits.Limiters
	Members  func() []Member
	Clients  func() int64
	// ClientMemory returns the estimated bytes of each app's connections and subscriptions on this node.
	ClientMemory func() map[string]int64
	// Apps iterates over the apps of the cluster.
	Apps iter.Seq[string]
	// AppsRevision changes whenever Apps or their accounts may have changed. If it is nil, they are read for every plan.
	AppsRevision func() uint64
	// Deliveries returns the memory that each app's rules hold on this node. It counts as retained. It may be nil.
	Deliveries func() map[string]int64
	// Send sends a report to another node's OnReport, and returns false if it should be sent again soon. It must not block.
	Send   func(node string, report []byte) bool
	Logger *slog.Logger
}

// Manager applies the budget on one node. It is safe for concurrent use.
type Manager struct {
	cfg            Config
	view           atomic.Pointer[view] // nil before the first plan
	stale          atomic.Bool          // a refusal or a large change in a report calls for a new plan
	outdated       atomic.Bool          // a report has changed a little, so a new plan is due after the pause
	pressed        atomic.Bool          // an app is close to a threshold, so the pause is at most planEvery
	clientsRefused sync.Map             // app → time.Time of its last refused connection or subscription
	refused        sync.Map             // app → *atomic.Uint64
	overdrafts     overdrafts

	mu      sync.Mutex
	reports map[string]*Report // by boot
}

// view is a plan together with this node's state at the time. It is immutable.
type view struct {
	*plan
	accounting *host.Accounting // nil on a gateway node
	local      map[string]host.AppMemory
	added      map[string]int64 // Accounting.Added by app
	addedTotal int64
	limited    bool // some scope has a retainedBytes limit
	clients    clientMemory
	full       []string // nodes without memory for new replicas
	sized      []string // nodes whose memory is known; nil if that does not matter
	load       resources.Load
	handover   bool
	deliveries int64 // the part of local that comes from Config.Deliveries
}

// New returns a Manager that admits everything until Run has made a plan.
func New(cfg Config) *Manager { return &Manager{cfg: cfg, reports: map[string]*Report{}} }

// OnReport takes the report of another node's boot.
func (m *Manager) OnReport(boot string, encoded []byte) {
	r, err := decodeReport(encoded)
	if err != nil {
		m.cfg.Logger.Warn("ignoring a memory report", "boot", boot, "err", err)
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	was := m.reports[boot]
	if m.reports[boot] = &r; was == nil || r.differsMuch(was) {
		m.stale.Store(true)
		resources.PaceOf(m.cfg.Guard).Resume()
	} else if !slices.Equal(r.Apps, was.Apps) {
		m.outdated.Store(true)
		resources.PaceOf(m.cfg.Guard).Resume()
	}
}

// Admit implements host.Budget.
func (m *Manager) Admit(app string, bytes int, essential bool) frame.Refusal {
	return m.decide(app, m.checkShare(app, bytes, essential, nil))
}

// AdmitJobWrite implements host.Budget.
func (m *Manager) AdmitJobWrite(app string, p *frame.Publish) frame.Refusal {
	w := jobWriteOf(p)
	return m.decide(app, m.checkShare(app, w.bytes, w.class == classReceipt, &w))
}

// decide counts a refusal of checkShare, or else checks the node's own memory.
func (m *Manager) decide(app string, refusal frame.Refusal) frame.Refusal {
	if refusal != frame.Accepted {
		m.stale.Store(true)
		resources.PaceOf(m.cfg.Guard).Resume()
		m.countRefusal(app)
		return refusal
	}
	if m.cfg.Guard.Admit(resources.Message, 0) != nil {
		return frame.Busy
	}
	return frame.Accepted
}

func (m *Manager) countRefusal(app string) {
	count, ok := m.refused.Load(app)
	if !ok {
		count, _ = m.refused.LoadOrStore(strings.Clone(app), new(atomic.Uint64))
	}
	count.(*atomic.Uint64).Add(1)
}

// Exhausted reports whether Admit would refuse an app even what is essential. It counts no refusal.
func (m *Manager) Exhausted(app string) bool {
	return m.checkShare(app, 0, true, nil) != frame.Accepted
}

// checkShare applies the app's limit and its share of memory. job is nil unless a job writes.
func (m *Manager) checkShare(app string, bytes int, essential bool, job *jobWrite) frame.Refusal {
	v := m.view.Load()
	if v == nil || v.accounting == nil {
		return frame.Accepted
	}
	added, total := v.accounting.Added(app)
	grown := added - v.added[app]
	if (!essential || job != nil) && v.limited && m.exceedsLimit(v, app, grown, job) {
		return frame.RetainedLimit
	}
	if !v.admits(app, int64(bytes), grown, total-v.addedTotal, essential) {
		return frame.MemoryShare
	}
	return frame.Accepted
}

// exceedsLimit reports whether an app that has grown since the plan has used up a retainedBytes limit. The write of a job is charged to
// the overdraft of such a limit, and exceeds it only if that is used up too.
func (m *Manager) exceedsLimit(v *view, app string, grown int64, job *jobWrite) bool {
	l := m.cfg.Limiters.Of(app)
	if !l.Reaches(limits.RetainedBytes, func(s limits.Scope) int64 { return v.retainedBy(s) + max(grown, lookahead*grown) }) {
		return false
	}
	m.pressed.Store(true)
	for key := range l.Keys(limits.RetainedBytes) {
		limit := m.cfg.Limiters.Limit(key).Hard
		if limit == 0 || v.retainedBy(key.Scope)+grown < limit {
			continue
		}
		if job == nil || !m.overdrafts.take(time.Now(), key.Scope, float64(limit)/v.nodes, *job) {
			m.cfg.Limiters.Refused(key)
			return true
		}
	}
	return false
}

// Postponed implements host.Budget.
func (m *Manager) Postponed(node string) bool {
	v := m.view.Load()
	return v != nil && (slices.Contains(v.full, node) || v.sized != nil && !slices.Contains(v.sized, node))
}

// Handover reports whether this node is too small for its partitions and replicas.
func (m *Manager) Handover() bool {
	v := m.view.Load()
	return v != nil && v.handover
}

// Run exchanges reports and renews the plan until ctx ends. host is nil on a gateway node.
func (m *Manager) Run(ctx context.Context, host Host) {
	p := &planner{Manager: m, host: host}
	if host != nil {
		p.accounting = host.Memory()
	}
	defer m.cfg.Guard.Attach(func() (load resources.Load) {
		if v := m.view.Load(); v != nil {
			load = v.load
			load.Retained = v.deliveries
		}
		load.Retained += p.accounting.Total()
		return load
	})()
	interval := planEvery
	if m.cfg.Guard != nil && host != nil {
		interval = checkEvery
	}
	ticker := tick.Every(interval)
	for {
		if now := time.Now(); p.due(now) {
			p.renew(now)
		}
		if !resources.PaceOf(m.cfg.Guard).Sleep(ctx, ticker) {
			return
		}
	}
}

// planner is the state of Run.
type planner struct {
	*Manager
	host       Host
	accounting *host.Accounting

	planned, shed time.Time
	self          Report // as of planned
	deliveries    int64  // likewise
	sent          Report
	sentAt        time.Time
	members       []Member
	since         map[string]time.Time // by boot: when each member was first seen

	peak, peakMembers recentMax
	changedAt         time.Time // when the members last changed
	baseline          baseline
	arrival           arrival
	departure         departure
	handover          handover
	atShare           []string // as logged
	clientsWarned     time.Time

	index        *tenantIndex // as of appsRevision
	appsRevision uint64
}

// recentMax is the highest value within reserveReturnsAfter.
type recentMax struct {
	value int
	at    time.Time
}

func (r *recentMax) update(now time.Time, value int) int {
	if value >= r.value || now.Sub(r.at) > reserveReturnsAfter {
		r.value, r.at = value, now
	}
	return r.value
}

func (p *planner) due(now time.Time) bool {
	if p.stale.Swap(false) || p.self.differs(p.accounting.Total()+p.deliveries, p.self.total()) {
		return true
	}
	v := p.view.Load()
	if v == nil {
		return true
	}
	ahead := checkEvery / 2
	if resources.PaceOf(p.cfg.Guard).Slowed() {
		ahead = tick.RestingEvery - checkEvery/2 // the next check may be too late
	}
	age, apps := now.Add(ahead).Sub(p.planned), max(len(v.retained), len(v.clients.apps))
	pause := min(time.Duration(apps)*pausePerApp, maxPause)
	if age < pause {
		return age >= planEvery && (p.pressed.Load() || !slices.Equal(p.cfg.Members(), p.members))
	}
	return age >= planEvery || p.outdated.Load()
}

func (p *planner) renew(now time.Time) {
	p.outdated.Store(false)
	p.pressed.Store(false)
	p.overdrafts.prune(now)
	v, previous := &view{accounting: p.accounting}, p.view.Load()
	v.added, v.addedTotal = p.accounting.AllAdded()
	v.local = p.accounting.Apps()
	p.chargeDeliveries(v)
	members := p.cfg.Members()
	changed := !slices.Equal(members, p.members)
	if changed && previous != nil {
		p.changedAt = now
	}
	if slices.ContainsFunc(p.members, func(m Member) bool { return !m.Leaving && !slices.Contains(members, m) }) {
		p.departure.record(now, &p.self)
	}
	p.members, p.planned = members, now
	p.measure(v)
	p.departure.steady(now, &p.self)

	nodes, staying, small, serving := p.nodes(now), 0, 0, 0
	for _, n := range nodes {
		if !n.leaving {
			if staying++; !n.active() {
				small++
			}
		}
	}
	for _, member := range members {
		if !member.Leaving {
			serving++
		}
	}
	switch joined := p.since[p.cfg.Boot]; {
	case now.Sub(joined) <= moveTime:
		p.baseline = p.arrival.baseline(now, joined, &p.self, nodes)
	case changed && previous != nil && !p.baseline.valid(now): // further changes do not extend it, or expiry would go unnoticed
		p.baseline = baseline{previous.retained, previous.added, now}
	}
	peak := p.peak.update(now, staying) - small // a handover does not use up the reserve
	v.plan = newPlan(nodes, peak, p.cfg.Replicas, p.baseline.bounds(now, v.added))
	clients := p.cfg.ClientMemory()
	p.updateIndex(v.retained, clients)
	v.groupByAccount(p.index)
	if p.index.apps > 1 && !math.IsInf(v.pool, 1) {
		v.reserveMinimums(p.index.apps)
	}
	v.clients = p.measureClients(now, clients, p.index)
	for _, n := range nodes {
		if n.Report != nil && (n.Full || v.tooSmall(n.Report, nodes)) {
			v.full = append(v.full, n.name)
		}
		if p.self.Limit > 0 && p.self.total() > largeTransfer && !n.awaited {
			v.sized = append(v.sized, n.name)
		}
	}
	departed := serving < p.peakMembers.update(now, serving) || now.Sub(p.departure.at) < settleTime
	v.load = resources.Load{Failover: departed || now.Sub(p.changedAt) < settleTime, Departed: departed, Shared: v.clients.limit > 0}
	v.limited = p.cfg.Limiters.CountWith(limits.RetainedBytes) > 0
	if p.host != nil {
		v.handover = p.handover.update(now, &p.self, nodes, v.plan)
		p.self.Handover = v.handover
		v.load.Reserved = v.reserve(&p.self)
	}
	p.view.Store(v)
	if previous != nil && v.load != previous.load {
		resources.PaceOf(p.cfg.Guard).Resume() // the guard's thresholds depend on it
	}
	if p.host != nil {
		p.report(now, changed)
		p.apply(now, v, previous)
	}
}

// chargeDeliveries adds the memory of each app's rules to what the app holds on this node.
func (p *planner) chargeDeliveries(v *view) {
	if p.cfg.Deliveries == nil || v.local == nil {
		return
	}
	for app, bytes := range p.cfg.Deliveries() {
		memory := v.local[app]
		memory.Owned += bytes
		v.local[app] = memory
		v.deliveries += bytes
	}
	p.deliveries = v.deliveries
}

// updateIndex makes the index cover some apps. It looks at all apps of the cluster only after one has changed.
func (p *planner) updateIndex(holders ...map[string]int64) {
	revision := p.appsRevision + 1
	if p.cfg.AppsRevision != nil {
		revision = p.cfg.AppsRevision()
	}
	switch accountOf := p.cfg.Limiters.AccountID; {
	case p.index == nil || revision != p.appsRevision:
		p.appsRevision, p.index = revision, newTenantIndex(tenantsOf(p.cfg.Apps, accountOf), accountOf, holders...)
	case !p.index.fits(holders...):
		p.index = newTenantIndex(p.index.tenants, accountOf, holders...)
	}
}

// measure makes this node's report.
func (p *planner) measure(v *view) {
	memory := p.cfg.Guard.Memory()
	apps := usagesOf(v.local, p.self.Apps)
	p.self = Report{Limit: memory.Limit, Capacity: memory.Capacity, Full: memory.Full, Clients: p.cfg.Clients(), Handover: p.self.Handover, Apps: apps}
}

// usagesOf lists the memory of apps in order. It follows an earlier list, so that it has to sort only if an app is new.
func usagesOf(local map[string]host.AppMemory, earlier []Usage) []Usage {
	list := make([]Usage, 0, len(local))
	for _, u := range earlier {
		if memory, ok := local[u.App]; ok {
			list = append(list, Usage{u.App, memory.Owned, memory.Replica})
		}
	}
	if len(list) == len(local) {
		return list
	}
	list = list[:0]
	for app, memory := range local {
		list = append(list, Usage{app, memory.Owned, memory.Replica})
	}
	slices.SortFunc(list, func(a, b Usage) int { return strings.Compare(a.App, b.App) })
	return list
}

// nodes returns the core members with their reports, and forgets the reports of other boots.
func (p *planner) nodes(now time.Time) (nodes []node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	kept, since := make(map[string]*Report, len(p.members)), make(map[string]time.Time, len(p.members))
	if p.since[p.cfg.Boot].IsZero() && p.host != nil {
		p.since = nil // a node gets no reports before it is a member
	}
	for _, member := range p.members {
		r := p.reports[member.Boot]
		if member.Boot == p.cfg.Boot {
			r = &p.self
		}
		if member.Gateway {
			continue
		}
		kept[member.Boot], since[member.Boot] = r, cmp.Or(p.since[member.Boot], now)
		nodes = append(nodes, node{Report: r, name: member.Node, leaving: member.Leaving, awaited: r == nil && now.Sub(since[member.Boot]) < reportWait})
	}
	p.reports, p.since = kept, since
	return nodes
}

// report sends this node's report if it has changed materially, and otherwise at a slower pace.
func (p *planner) report(now time.Time, membersChanged bool) {
	r, was, age := &p.self, &p.sent, now.Sub(p.sentAt)
	urgent := membersChanged || r.Handover != was.Handover || r.Full != was.Full || p.self.differs(r.total(), was.total()) || p.self.differs(r.Capacity, was.Capacity)
	if !urgent && age < repeatEvery && (age < planEvery-checkEvery/2 || slices.Equal(r.Apps, was.Apps)) {
		return
	}
	p.sent, p.sentAt = *r, now
	encoded := r.encode()
	for _, member := range p.members {
		if member.Boot != p.cfg.Boot && !p.cfg.Send(member.Node, encoded) {
			p.sentAt = now.Add(planEvery/2 - repeatEvery)
		}
	}
}

// apply does what a new plan asks of this node's channels, and logs what has changed.
func (p *planner) apply(now time.Time, v, previous *view) {
	if previous == nil {
		return
	}
	if !slices.Equal(v.full, previous.full) || !slices.Equal(v.sized, previous.sized) {
		p.host.ResumeReplication()
	}
	if v.handover && !previous.handover {
		p.cfg.Logger.Warn("handing over partitions and replicas: this node has much less memory than the others", "limit", p.self.Limit)
	}
	if now.Sub(p.shed) < shedEvery {
		return
	}
	p.shed = now
	if apps := v.shedding(v.local); len(apps) > 0 {
		dropped := p.host.DropIdle(apps)
		p.cfg.Logger.Debug("dropped the stream positions of idle channels to free memory", "channels", dropped)
	}
	apps := v.appsAtShare()
	for _, app := range apps {
		if !slices.Contains(p.atShare, app) {
			p.cfg.Logger.Warn("an app has used up its share of memory, so its publishes are rejected; add memory or nodes, or retain less",
				"app", app, "retained_bytes", v.retained[app])
		}
	}
	p.atShare = apps
}
