package recorder

import (
	"cmp"
	"slices"
	"sync"

	"innkeeper/actor/std/activeset"
	"innkeeper/channel/host"
	"innkeeper/transport/billing/meter"
)

// countedAfterMs is how long a change of a counter may take to reach a sample.
const countedAfterMs = 10_000

// measuredEveryMs is the time between two measurements. After a longer pause, the process was suspended, and its traffic is from before that.
const measuredEveryMs = 1000

// localApps holds the counters of this boot. Its sources yield only the apps that are active.
type localApps struct {
	mu       sync.Mutex // held during a measurement
	byID     map[string]*localApp
	reported []*localApp // ordered by ID
	omitted  meter.Flow  // the messages of the others
	tick     uint64      // see meter.Report.Tick

	finalMs    int64 // the last watermark that this boot has seen as a member; a later one does not cover its counters
	measuredMs int64 // of the previous measurement
	servingMs  int64 // the latest time at which the traffic of this measurement can have been accepted
	leased     bool  // at the previous measurement
	trafficMs  int64 // see meter.Report.TrafficMs
}

// begin starts a measurement. A node without a lease accepts nothing, but may still count requests that it had accepted before.
func (l *localApps) begin(nowMs int64, leased bool) {
	if leased || l.leased {
		l.servingMs = cmp.Or(l.measuredMs, nowMs) + measuredEveryMs
	}
	l.servingMs, l.measuredMs, l.leased = min(l.servingMs, nowMs), nowMs, leased
}

func (l *localApps) final() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.finalMs
}

// withRecentTraffic removes the apps whose traffic the watermark covers.
func (l *localApps) withRecentTraffic(apps []meter.App) []meter.App {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(apps, func(app meter.App) bool { return l.byID[app.ID].trafficMs < l.finalMs-countedAfterMs })
}

type localApp struct {
	meter.App
	reported  bool
	changedMs int64
	trafficMs int64
}

// update applies a change to an app, and reports the app again if that has changed it.
func (l *localApps) update(id string, nowMs int64, change func(*localApp)) {
	a := l.byID[id]
	if a == nil {
		a = &localApp{App: meter.App{ID: id}}
		l.byID[id] = a
	}
	before := a.App
	change(a)
	if a.App == before && a.changedMs != 0 {
		return
	}
	if a.Counters.Traffic() != before.Counters.Traffic() {
		l.trafficMs, a.trafficMs = l.servingMs, l.servingMs
	}
	if a.changedMs = nowMs; a.reported {
		return
	}
	in, out := before.Counters.Flow()
	a.reported, l.omitted.In, l.omitted.Out = true, l.omitted.In-in, l.omitted.Out-out
	at, _ := slices.BinarySearchFunc(l.reported, id, func(a *localApp, id string) int { return cmp.Compare(a.ID, id) })
	l.reported = slices.Insert(l.reported, at, a)
}

// omitIdle stops reporting the apps without connections whose counters have not changed since a time.
func (l *localApps) omitIdle(sinceMs int64) {
	l.reported = slices.DeleteFunc(l.reported, func(a *localApp) bool {
		if a.reported = a.Connections > 0 || a.changedMs >= sinceMs; !a.reported {
			in, out := a.Counters.Flow()
			l.omitted.In, l.omitted.Out = l.omitted.In+in, l.omitted.Out+out
		}
		return !a.reported
	})
}

// measure is what this boot has now.
func (r *Recorder) measure() *meter.Report {
	r.local.mu.Lock()
	defer r.local.mu.Unlock()
	channels, nowMs := r.c.Host().Meter(), r.c.Clock.Earliest().UnixMilli()
	r.mu.Lock()
	if r.n++; r.n == 1 || nowMs < r.startedMs { // the clock may have been ahead before it was synchronized
		r.startedMs = nowMs
	}
	report := r.reports.get()
	report.N, report.StartedMs = r.n, r.startedMs
	r.mu.Unlock()
	// The watermark is read first, so that this boot was a member at that watermark or later.
	w := r.Watermark()
	member := slices.Contains(r.c.liveBoots(), r.c.Cluster.Self().Boot)
	r.local.begin(nowMs, r.c.leased())
	if member && r.local.leased {
		r.local.finalMs = w.FinalMs
	}
	if member {
		r.local.tick = w.Tick()
	}
	report.Tick = r.local.tick
	if report.Tick != 0 && !r.c.isGateway(r.c.Cluster.Self().Node) { // only core nodes receive last reports
		inherited := r.marker.pending()
		r.mu.Lock()
		report.Failures = meter.Union(append(inherited, r.board.Failures()...))
		r.mu.Unlock()
	}
	report.Layout, report.Partitions = channels.Layout, make([]meter.Partition, len(channels.Partitions))
	for i, p := range channels.Partitions {
		report.Partitions[i] = partitionOf(p)
	}
	r.local.readCounters(&r.c, channels.Opened, nowMs)
	report.TrafficMs = r.local.trafficMs
	// The watermark shows that a leader has committed the counters.
	r.local.omitIdle(min(r.local.finalMs-countedAfterMs, nowMs-activeset.Linger.Milliseconds()))
	report.Apps, report.OmittedIn, report.OmittedOut = slices.Grow(report.Apps, len(r.local.reported)), r.local.omitted.In, r.local.omitted.Out
	for _, a := range r.local.reported {
		report.Apps = append(report.Apps, a.App)
	}
	return report
}

func partitionOf(open host.OpenChannels) meter.Partition {
	p := meter.Partition{Part: open.Part, Epoch: open.Epoch}
	if len(open.Apps) > 0 {
		p.Open, p.Prefixes = make(map[string]int64, len(open.Apps)), make([]byte, 0, 40*len(open.Apps))
	}
	for _, app := range open.Apps {
		p.AddApp(app.App, app.Open, app.Occupied, len(app.Prefixes))
		for _, prefix := range app.Prefixes {
			p.AddPrefix(prefix.Prefix, prefix.Open, prefix.Occupied)
		}
	}
	return p
}

// readCounters updates the local apps from all sources.
func (l *localApps) readCounters(from *Config, opened map[string]uint64, nowMs int64) {
	for id, n := range opened {
		l.update(id, nowMs, func(a *localApp) { a.Counters[meter.ChannelsOpened] = n })
	}
	from.RefusedChannels(func(id string, n uint64) {
		l.update(id, nowMs, func(a *localApp) { a.Counters[meter.ChannelsRefused] = n })
	})
	for id, s := range from.Gateway().Metered {
		l.update(id, nowMs, func(a *localApp) {
			a.Connections = s.Connections
			c := &a.Counters
			c[meter.ConnectionsOpened], c[meter.ConnectionsRefused], c[meter.ConnectionsFailed] = s.Connects, s.ConnectsRefused, s.ConnectsFailed
			c[meter.InboundRealtimeRefused], c[meter.InboundRealtimeFailed] = s.RealtimeRefused, s.RealtimeFailed
			c[meter.InboundRESTRefused], c[meter.InboundRESTFailed] = s.RESTRefused, s.RESTFailed
			c[meter.InboundRealtime], c[meter.InboundRealtimeBytes] = s.Realtime, s.RealtimeBytes
			c[meter.InboundREST], c[meter.InboundRESTBytes] = s.REST, s.RESTBytes
			c[meter.OutboundRealtime], c[meter.OutboundRealtimeBytes] = s.Out, s.OutBytes
			c[meter.PresencePublished], c[meter.PresencePublishedBytes] = s.PresenceIn, s.PresenceInBytes
			c[meter.PresenceDelivered], c[meter.PresenceDeliveredBytes] = s.PresenceOut, s.PresenceOutBytes
			c[meter.HistoryRead], c[meter.HistoryReadBytes] = s.History, s.HistoryBytes
		})
	}
	for id, s := range from.Requests() {
		l.update(id, nowMs, func(a *localApp) {
			c := &a.Counters
			c[meter.TokenRequests], c[meter.TokenRequestsFailed] = s.Tokens, s.TokensFailed
			c[meter.APIRequests], c[meter.APIRequestsFailed] = s.Others, s.OthersFailed
			c[meter.TokenRequestsRefused], c[meter.APIRequestsRefused] = s.TokensRefused, s.OthersRefused
		})
	}
}
