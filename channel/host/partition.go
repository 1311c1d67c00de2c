package host

import (
	"context"
	"slices"
	"sync"
	"time"

	"innkeeper/actor"
	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/occupancy"
	"innkeeper/channel/replication"
	"innkeeper/cluster/ring"
)

type stage uint8

const (
	away       stage = iota // not owned by this node
	rebuilding              // owned, and waiting at the barrier
	serving
)

// partition is one range of the hash ring on this node, owned or not.
//
// It is an actor itself, for the work that grows with the number of channels: opening, and dropping the registrations of dead gateways. Its
// messages are empty; it reads what to do from its state.
type partition struct {
	actor.Actor[channel.Input]
	host *Host   // static
	of   *layout // static
	id   uint32  // static

	mu       sync.Mutex // above activation.mu, the mailboxes' locks and Host.mu
	at       stage
	known    uint64 // the highest epoch from Acquire or Release; frames with lower ones are outdated
	term     *term  // nil while away
	since    time.Time
	roster   *roster // the member set applied so far
	barrier  occupancy.Barrier
	sessions map[channel.Gateway]*session
	channels registry
	marks    uint32  // counts Snapshots applied
	next     *layout // the layout that replaced this partition's, or nil

	replication *replication.Partition // static

	waiting  []channel.Input // requests that arrived during the takeover
	listings []listing       // that wait for channels to finish their takeover
}

// session holds a gateway's Snapshot and its later registrations under one epoch, until they can be applied.
type session struct {
	epoch    uint64
	snapshot *frame.Snapshot // nil once applied
	later    []*frame.Register
}

func (p *partition) init(h *Host, l *layout, id uint32) {
	p.host, p.of, p.id = h, l, id
	p.roster = h.roster.Load()
	p.sessions = make(map[channel.Gateway]*session)
	p.channels = newRegistry(len(l.parts))
	p.replication = replication.NewPartition(&h.replication, replicationHost{p}, replication.Layout{Began: l.began, Partitions: len(l.parts), Before: l.before}, id)
	p.Actor.Init(h.sys, p)
	p.Actor.Slow() // opening a partition creates all its channels
}

// stage also returns the number of missing replicas.
func (p *partition) stage() (at stage, missing int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.host.cfg.Hosts != nil && p.at == serving {
		missing = p.term.sender.Missing()
	}
	return p.at, missing
}

// locked runs f with the partition's lock held.
func (p *partition) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// nudge wakes the partition's actor. One queued message is enough.
func (p *partition) nudge() { p.Offer(channel.Input{}, 1) }

// Receive applies the latest member set, and opens the partition once the barrier is passed.
func (p *partition) Receive([]channel.Input, bool) actor.Next {
	if t := p.catchUp(); t != nil {
		var o obligations
		// The log may be at another layout already; this term is about to end then.
		gather := func(list *[]Held) func(Held) bool {
			return func(h Held) bool {
				if _, ok := p.place(h.App, h.Name); ok {
					*list = append(*list, h)
				}
				return true
			}
		}
		p.host.cfg.Log.Occupied(p.id, gather(&o.occupied))
		p.host.cfg.Log.Opened(p.id, gather(&o.open))
		o.members, o.regions = p.logged(p.host.cfg.Members), p.logged(p.host.cfg.Regions)
		for _, in := range p.open(t, o) {
			p.host.FromGateway(p.host.roster.Load().id(in.From), p.id, t.epoch, in.Request())
		}
	}
	for _, l := range p.listable() {
		p.host.FromGateway(l.from, p.id, l.epoch, l.m)
	}
	return actor.Next{Wake: p.care()}
}

// Stopped is never called: a partition does not stop.
func (p *partition) Stopped() {}

// catchUp applies the newest member set and returns the term that may open now, if any.
func (p *partition) catchUp() *term {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.applyRoster()
	if p.at == rebuilding && p.takeOver(p.mayOpen()) && p.mayOpen() {
		return p.term
	}
	return nil
}

// mayOpen reports whether all gateways have registered, and the settings are current. p.mu is held.
func (p *partition) mayOpen() bool { return p.term.configured && p.barrier.Passed() }

// awaitSettings lets a term open once this node has applied the log up to its beginning. A channel that was restored with older settings
// would take its rules for new ones, and skip the messages that wait for them.
func (p *partition) awaitSettings(t *term) {
	if p.host.cfg.AwaitSettings(context.Background()) == nil {
		p.locked(func() { t.configured = true })
		p.nudge()
	}
}

// takeOver advances the takeover and reports whether the term may serve. registered is the result of mayOpen. p.mu is held.
func (p *partition) takeOver(registered bool) bool {
	if t := p.term; t.sender == nil {
		return t.store.ready(t)
	}
	return p.replication.TakeOver(registered)
}

// applyRoster drops the registrations of gateways that are no longer live, and applies the sessions of those that have become live.
func (p *partition) applyRoster() {
	was, is := p.roster, p.host.roster.Load()
	if was.generation == is.generation {
		return
	}
	p.barrier.SetLive(is.live)
	for g := range p.sessions {
		if is.isGone(g) {
			delete(p.sessions, g)
		}
	}
	for _, g := range was.live {
		if !slices.Contains(is.live, g) {
			p.dropHolder(g, p.marks+1, false)
		}
	}
	p.roster = is // not earlier, because several gateways that share a bit may leave together
	if p.at != serving {
		return
	}
	for _, g := range is.live {
		if s := p.sessions[g]; s != nil && s.epoch == p.term.epoch {
			p.apply(g, s)
		}
	}
}

// acquire begins a term.
func (p *partition) acquire(epoch uint64) {
	var record replication.Record
	if records := p.host.cfg.Records; records != nil {
		record, _ = records.Record(p.of.began, p.id)
	}
	p.mu.Lock()
	if epoch < p.known || p.term != nil && epoch == p.term.epoch {
		p.mu.Unlock()
		return
	}
	left := p.end()
	p.known, p.at, p.since = epoch, rebuilding, time.Now()
	t := &term{partition: p, epoch: epoch, since: p.host.now(), sinceAt: p.since, store: storeClaim{inSync: record.InSync}, configured: p.host.cfg.AwaitSettings == nil}
	if !t.configured {
		p.host.readers.run(func() { p.awaitSettings(t) })
	}
	p.term = t
	p.term.routes.Store(newRoutes(nil, false))
	if p.host.cfg.Hosts != nil {
		p.term.sender = p.replication.BeginTerm(epoch, record, replicationTerm{p.term})
	}
	p.applyRoster()
	p.barrier = occupancy.Barrier{}
	p.barrier.SetLive(p.roster.live)
	for g, s := range p.sessions {
		switch {
		case s.epoch < epoch:
			delete(p.sessions, g)
		case s.epoch == epoch:
			p.barrier.Synced(g)
		}
	}
	p.replication.AnswerDeferred()
	p.mu.Unlock()
	p.refuseAll(left)
	p.nudge()
}

// release ends the term for the owner of a later epoch.
func (p *partition) release(epoch uint64) {
	p.mu.Lock()
	if epoch < p.known {
		p.mu.Unlock()
		return
	}
	p.known = epoch
	left := p.end()
	for g, s := range p.sessions {
		if s.epoch <= epoch {
			delete(p.sessions, g)
		}
	}
	p.replication.AnswerDeferred()
	p.mu.Unlock()
	p.refuseAll(left)
	p.nudge()
}

func (p *partition) close() {
	p.mu.Lock()
	p.known = ^uint64(0)
	p.end()
	clear(p.sessions)
	p.mu.Unlock()
}

// unserved has the requests that a term did not answer.
type unserved struct {
	epoch    uint64
	inputs   []channel.Input
	listings []listing
}

// earlyMax bounds the requests that wait for one partition's takeover. Gateways send one at a time until it is answered.
const earlyMax = 4096

// wait queues a request during the takeover of its epoch, and returns false if it must be refused. Presence changes are always refused: their
// connection may end before the partition opens, and nothing would then remove its members. p.mu is held.
func (p *partition) wait(from channel.Gateway, epoch uint64, in channel.Input) bool {
	if p.at != rebuilding || p.term.epoch != epoch || len(p.waiting) >= earlyMax || in.Kind == channel.InPresence {
		return false
	}
	in.From = from
	p.waiting = append(p.waiting, in)
	return true
}

// end drops all actors of the term.
func (p *partition) end() unserved {
	if p.term == nil {
		return unserved{}
	}
	left := unserved{epoch: p.term.epoch, inputs: p.waiting, listings: p.listings}
	p.waiting, p.listings = nil, nil
	p.term.over.Store(true)
	if p.term.sender != nil {
		p.replication.EndTerm()
	}
	p.channels.all(func(a *activation) bool {
		dropped := append(a.Drop(), a.abandon()...)
		for i := range dropped {
			if grantsPermit(&dropped[i]) {
				p.host.cfg.Admission.Settle(a.state.App(), nil)
			}
		}
		left.inputs = append(left.inputs, dropped...)
		a.retire()
		return true
	})
	p.channels = newRegistry(len(p.of.parts))
	if p.host.cfg.RuleNotifier != nil {
		p.host.cfg.RuleNotifier.TermEnded(p.id, p.term.epoch)
	}
	p.term, p.at = nil, away
	return left
}

func (p *partition) refuseAll(left unserved) {
	for i := range left.inputs {
		if in := &left.inputs[i]; in.Request() != nil {
			p.host.refuse(p.host.roster.Load().id(in.From), p.id, left.epoch, in.Request(), frame.NotOwner)
		}
	}
	for _, l := range left.listings {
		p.host.refuse(l.from, p.id, l.epoch, l.m, frame.NotOwner)
	}
}

// obligations is what the log records about a partition's channels.
type obligations struct {
	occupied, open   []Held
	members, regions []loggedChannel
}

// open builds the channels from the obligations and the gateways' sessions, and starts serving. It passes on the queued publishes first, and
// returns the other queued requests.
func (p *partition) open(t *term, log obligations) (left []channel.Input) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.applyRoster()
	if p.term != t || p.at != rebuilding || !p.mayOpen() || !p.takeOver(true) {
		return nil // the state changed while the log was read, which also nudges the partition again
	}
	now, failover := p.host.moment(), p.failedOver()
	var content *replica
	var timers []*frame.Remains
	if t.sender != nil {
		var inherited replication.History
		if inherited, timers = p.replication.Inherited(); inherited != nil {
			content = inherited.(*replicaHistory).replica
			t.since, t.sinceAt = content.since, content.sinceAt
			p.host.raiseFloor(content.floor)
		}
	}
	p.noteOpened()
	for _, h := range log.occupied {
		p.activate(h.position(), func(s *channel.State) { s.Restore(now, true) })
	}
	for _, h := range log.open {
		a := p.channels.find(h.position())
		if a == nil {
			a = p.activate(h.position(), func(s *channel.State) { s.Restore(now, false) })
		}
		a.state.RestoreOpen(now) // nothing has run yet
		a.setReported(unknownCounts)
	}
	p.restoreLogged(now, log.members, (*channel.State).RestoreMembers)
	p.restoreLogged(now, log.regions, (*channel.State).RestoreRegions)
	t.inherit(now, content, timers)
	for _, g := range p.roster.live {
		if s := p.sessions[g]; s != nil && s.epoch == t.epoch {
			p.apply(g, s)
		}
	}
	p.at, t.listBy = serving, now.Since+listPatience
	if t.sender != nil {
		p.replication.Serve()
	}
	p.channels.all(func(a *activation) bool {
		if a.progress != nil {
			a.progress.inherited = true // nothing has run yet
		}
		a.Offer(channel.Input{Kind: channel.InBarrierPassed, HistoryRestored: content != nil && !content.outdated, Failover: failover}, actor.NoLimit)
		return true
	})
	if cfg := &p.host.cfg; cfg.Backlog != nil && cfg.Archive != nil && cfg.RuleNotifier != nil {
		p.host.readers.run(func() { t.resumeRules(0, true) })
	}
	if rules := p.host.cfg.RuleNotifier; rules != nil {
		rules.TermBegan()
	}
	p.host.log.Debug("partition is served", "partition", p.id, "epoch", t.epoch,
		"occupied", len(log.occupied), "channels", p.channels.n, "took", time.Since(p.since))
	for _, in := range p.waiting {
		if !p.deal(in) {
			left = append(left, in)
		}
	}
	p.waiting = nil
	return left
}

// deal passes a queued request to its channel if its order matters, and reports whether it did. p.mu is held.
func (p *partition) deal(in channel.Input) bool {
	app, name, ok := opens(&in)
	if !ok {
		return false
	}
	pos, ok := p.place(app, name)
	if !ok {
		return false
	}
	_, outcome := p.offer(pos, in, p.host.cfg.Mailbox)
	return outcome == actor.Accepted
}

// activate creates a channel's actor, which does not run before its first message.
func (p *partition) activate(pos frame.Position, prepare func(*channel.State)) *activation {
	a := &activation{term: p.term, state: p.host.newState(pos.App, pos.Name, p.term)}
	a.tally = p.term.tallies.of(p.host, a.state.App(), a.state.Name())
	if p.at == rebuilding {
		a.settling = true
		p.term.tallies.settling.Add(1)
	}
	if a.state.Profile().RuleSources != 0 && p.host.cfg.RuleNotifier != nil {
		a.progress = &ruleProgress{what: a.state.Profile().RuleSources}
		a.setReported(frame.Counts{})
	}
	if p.host.keepsOnDisk(&a.state.Profile().Settings) {
		// Retries may refer to publishes that were not inherited.
		settings := a.state.Profile().HistoryConfig()
		mayBeRetried := p.term.age(p.host.cfg.Clock.Now().UnixMilli()) < settings.IDRetention
		a.disk = &stored{fresh: settings.Persist.Readable(), cold: mayBeRetried && settings.RecoversMemory()}
	}
	a.Init(p.host.sys, a)
	if prepare != nil {
		prepare(&a.state)
	}
	a.state.History().JoinAll(p.term.routes.Load().Replicas)
	p.channels.put(pos, a)
	return a
}

// offer passes an input to a channel, and activates it if necessary.
func (p *partition) offer(pos frame.Position, in channel.Input, limit int) (*activation, actor.Outcome) {
	if a := p.channels.find(pos); a != nil {
		if outcome := a.Offer(in, limit); outcome != actor.Stopped {
			return a, outcome
		}
		// It has stopped and is about to leave the registry, so a new one replaces it.
	}
	var prepare func(*channel.State)
	if p.at == rebuilding {
		prepare = func(s *channel.State) { s.Restore(channel.Moment{}, false) }
	}
	a := p.activate(pos, prepare)
	return a, a.Offer(in, limit)
}

// owns reports whether the partition is served under this epoch.
func (p *partition) owns(epoch uint64) bool {
	return p.at == serving && p.term.epoch == epoch
}

// put passes a publish or a presence change to its channel, and activates it if necessary.
func (p *partition) put(g channel.Gateway, epoch uint64, app, name string, in channel.Input) frame.Refusal {
	pos, ok := p.place(app, name)
	if !ok {
		return frame.NotOwner
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.host.roster.Load().isGone(g) {
		return frame.NotOwner // nothing would remove its members, and the ID of its app may have a new app by now
	}
	if !p.owns(epoch) {
		if p.wait(g, epoch, in) {
			return frame.Accepted
		}
		return frame.NotOwner
	}
	if p.term.routes.Load().refuses {
		return frame.TooFewReplicas
	}
	if refusal := p.host.room(app, &in); refusal != frame.Accepted {
		return refusal
	}
	in.From = g
	switch _, outcome := p.offer(pos, in, p.host.cfg.Mailbox); outcome {
	case actor.Full:
		return frame.Busy
	case actor.Stopped:
		return frame.NotOwner // the host is closed
	}
	return frame.Accepted
}

// query passes a query to its channel. If there is none, it returns the answer, because a query activates nothing.
func (p *partition) query(g channel.Gateway, epoch uint64, m *frame.Query) *frame.QueryResult {
	refusal, passed := p.ask(g, epoch, m.App, m.Name, channel.Input{Kind: channel.InQuery, Query: m})
	if passed {
		return nil
	}
	return &frame.QueryResult{Req: m.Req, Refusal: refusal}
}

// history is like query, for a history request.
func (p *partition) history(g channel.Gateway, epoch uint64, m *frame.History) *frame.HistoryResult {
	refusal, passed := p.ask(g, epoch, m.App, m.Name, channel.Input{Kind: channel.InHistory, History: m})
	if passed {
		return nil
	}
	return &frame.HistoryResult{Req: m.Req, Refusal: refusal, Complete: m.After == "" && m.ByOffset == nil}
}

// lookup is like query, for a lookup.
func (p *partition) lookup(g channel.Gateway, epoch uint64, m *frame.Lookup) *frame.HistoryResult {
	refusal, passed := p.ask(g, epoch, m.App, m.Name, channel.Input{Kind: channel.InLookup, Lookup: m})
	switch {
	case passed:
		return nil
	case refusal == frame.Accepted:
		refusal = frame.NotFound
	}
	return &frame.HistoryResult{Req: m.Req, Refusal: refusal}
}

// ask passes a query to its channel, and reports whether it did.
func (p *partition) ask(g channel.Gateway, epoch uint64, app, name string, in channel.Input) (refusal frame.Refusal, passed bool) {
	pos, ok := p.place(app, name)
	if !ok || !p.host.cfg.Lease.Held() {
		p.host.counters.refused.Add(1)
		return frame.NotOwner, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.owns(epoch) {
		if p.wait(g, epoch, in) {
			return frame.Accepted, true
		}
		p.host.counters.refused.Add(1)
		return frame.NotOwner, false
	}
	in.From = g
	outcome := actor.Stopped
	if a := p.channels.find(pos); a != nil {
		outcome = a.Offer(in, p.host.cfg.Mailbox)
	}
	if outcome == actor.Stopped && (p.isStored(&in, app, name) || p.isStreamQuery(&in, app, name)) {
		if outcome = actor.Full; p.host.room(app, &in) == frame.Accepted {
			_, outcome = p.offer(pos, in, p.host.cfg.Mailbox)
		}
	}
	switch outcome {
	case actor.Accepted:
		return frame.Accepted, true
	case actor.Full:
		p.host.counters.full.Add(1)
		return frame.Busy, false
	}
	return frame.Accepted, false
}

// isStored reports whether a query needs the disk of a persisted channel, and therefore an actor.
func (p *partition) isStored(in *channel.Input, app, name string) bool {
	if p.host.cfg.Archive == nil || in.Kind != channel.InHistory && in.Kind != channel.InLookup {
		return false
	}
	settings := p.host.cfg.Settings(app, name)
	return p.host.keepsOnDisk(&settings)
}

// isStreamQuery reports whether a question needs the epoch of a stream, which an actor must then begin.
func (p *partition) isStreamQuery(in *channel.Input, app, name string) bool {
	if in.Kind != channel.InHistory || in.History.ByOffset == nil {
		return false
	}
	settings := p.host.cfg.Settings(app, name)
	config := settings.HistoryConfig()
	return config.HasStream()
}

// listing is a List that waits for an answer.
type listing struct {
	from  frame.GatewayID
	epoch uint64
	m     *frame.List
}

// listPatience is how long a List may wait after an owner change. After that, only the pages that include a loading channel are refused, so
// that a channel whose disk cannot be read does not block the lists of other apps.
const listPatience = time.Second

// listable removes and returns the Lists that no longer have to wait.
func (p *partition) listable() (list []listing) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.listings) > 0 && !p.settles() {
		list, p.listings = p.listings, nil
	}
	return list
}

// settles reports whether Lists must wait for channels to finish their takeover. The last such channel nudges the partition. p.mu is held.
func (p *partition) settles() bool {
	return p.term.tallies.settling.Load() > 0 && p.host.elapsed() < p.term.listBy
}

// list returns a page of the open channels, or nil if the answer follows later. It reads the states from outside their actors, so it wakes
// none.
func (p *partition) list(from frame.GatewayID, epoch uint64, m *frame.List) *frame.ListResult {
	result := &frame.ListResult{Req: m.Req}
	limit := m.Limit
	if limit < 1 || limit > listMax {
		limit = listMax
	}
	after := m.After
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.host.cfg.Lease.Held() || !p.owns(epoch) {
		p.host.counters.refused.Add(1)
		result.Refusal = frame.NotOwner
		return result
	}
	switch at := ring.Partition(after.Hash, len(p.of.parts)); {
	case at > p.id:
		return result
	case at < p.id:
		after = frame.Position{}
	}
	if p.settles() && len(p.listings) < earlyMax {
		p.listings = append(p.listings, listing{from, epoch, m})
		p.nudge() // to set the timer for listBy
		return nil
	}
	now := p.host.elapsed()
	visit := func(a *activation) bool {
		l, open, unknown := a.listed(now)
		if !open && unknown == frame.Accepted {
			return true
		}
		if len(result.Channels) == limit {
			result.More = true
			return false
		}
		if unknown != frame.Accepted { // the page could omit the channel, or have partial counts (G6)
			p.host.counters.refused.Add(1)
			result.Channels, result.Refusal = nil, unknown
			return false
		}
		if result.Channels == nil {
			size := p.channels.n
			if m.App != "" {
				size = int(a.tally.open.Load())
			}
			result.Channels = make([]frame.Listed, 0, min(limit, size))
		}
		result.Channels = append(result.Channels, l)
		return true
	}
	p.channels.withPrefixAfter(m.App, m.Prefix, after, limit, visit)
	return result
}

// care runs replication's periodic work, and returns when the partition must wake.
func (p *partition) care() (wake time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	wake = p.replication.Tick()
	if len(p.listings) > 0 {
		wake = replication.Earliest(wake, max(p.term.listBy, p.host.elapsed()+time.Millisecond))
	}
	return wake
}

// opens returns the channel of a request that activates it.
func opens(in *channel.Input) (app, name string, ok bool) {
	switch in.Kind {
	case channel.InPublish:
		return in.Publish.App, in.Publish.Name, true
	case channel.InPresence:
		return in.Presence.App, in.Presence.Name, true
	}
	return "", "", false
}
