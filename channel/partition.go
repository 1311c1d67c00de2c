package channel

import (
	"slices"
	"strings"
	"sync"
	"time"

	"innkeeper/actor"
	"innkeeper/channel/frame"
	"innkeeper/channel/occupancy"
	"innkeeper/channel/replication"
	"innkeeper/cluster/ring"
)

type stage uint8

const (
	away       stage = iota // another member owns it, or nobody
	rebuilding              // owned; not every live member was heard yet
	serving
)

// partition is one slice of the name space on this node, owned or not.
//
// It is an actor of its own for the work that grows with the number of channels: opening, and dropping what the dead
// held. Its messages are nudges without content; what to do is read from the state under mu.
type partition struct {
	actor.Actor[Input]
	host *Host   // static
	of   *layout // static
	id   uint32  // static

	mu       sync.Mutex // above activation.mu, the mailboxes' locks and Host.mu
	at       stage
	known    uint64  // highest epoch Acquire or Release named: below it everything is late
	tenure   *tenure // nil while away
	since    time.Time
	roster   *roster // the member set applied so far
	barrier  occupancy.Barrier
	sessions map[Gateway]*session
	channels registry
	marks    uint32  // counts Snapshots applied
	next     *layout // the one that ended this partition; nil while it has a part in anything

	replication *replication.Partition // static

	waiting  []Input   // requests that came while the partition is rebuilt
	listings []listing // that came before all channels knew what the gateways hold
}

// session is what a gateway registered under one epoch since its Snapshot, kept while it cannot be applied yet.
type session struct {
	epoch    uint64
	snapshot *frame.Snapshot // nil once applied
	later    []*frame.Register
}

func (p *partition) init(h *Host, l *layout, id uint32) {
	p.host, p.of, p.id = h, l, id
	p.roster = h.roster.Load()
	p.sessions = make(map[Gateway]*session)
	p.channels = newRegistry(len(l.parts))
	p.replication = replication.NewPartition(&h.replication, replicationHost{p}, replication.Layout{Began: l.began, Partitions: len(l.parts), Before: l.before}, id)
	p.Actor.Init(h.sys, p)
	p.Actor.Slow() // opening a partition creates all its channels
}

// stage also says how many replicas are missing.
func (p *partition) stage() (at stage, missing int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.host.cfg.Hosts != nil && p.at == serving {
		missing = p.tenure.sender.Missing()
	}
	return p.at, missing
}

// locked runs f with the partition's lock held.
func (p *partition) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// nudge makes the partition look at the member set and the barrier. One nudge waiting is enough.
func (p *partition) nudge() { p.Offer(Input{}, 1) }

// Receive catches up with the member set and opens the partition when everybody was heard.
func (p *partition) Receive([]Input, bool) actor.Next {
	if t := p.catchUp(); t != nil {
		var o obligations
		// The log may be at another layout already; this tenure is about to end then.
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

// catchUp applies the newest member set and returns the tenure that may open now, if any.
func (p *partition) catchUp() *tenure {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.applyRoster()
	if p.at == rebuilding && p.takeOver(p.barrier.Passed()) && p.barrier.Passed() {
		return p.tenure
	}
	return nil
}

// takeOver advances the takeover and reports whether the term may serve. registered: all gateways have. p.mu is held.
func (p *partition) takeOver(registered bool) bool {
	if t := p.tenure; t.sender == nil {
		return t.store.ready(t)
	}
	return p.replication.TakeOver(registered)
}

// applyRoster drops what gateways held that are no longer live, and takes in what those said that now are.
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
	p.roster = is // not before: several that share a bit may go at once
	if p.at != serving {
		return
	}
	for _, g := range is.live {
		if s := p.sessions[g]; s != nil && s.epoch == p.tenure.epoch {
			p.apply(g, s)
		}
	}
}

// acquire begins a tenure.
func (p *partition) acquire(epoch uint64) {
	var record replication.Record
	if records := p.host.cfg.Records; records != nil {
		record, _ = records.Record(p.of.began, p.id)
	}
	p.mu.Lock()
	if epoch < p.known || p.tenure != nil && epoch == p.tenure.epoch {
		p.mu.Unlock()
		return
	}
	left := p.end()
	p.known, p.at, p.since = epoch, rebuilding, time.Now()
	p.tenure = &tenure{partition: p, epoch: epoch, since: p.host.now(), store: storeClaim{inSync: record.InSync}}
	p.tenure.routes.Store(newRoutes(nil, false))
	if p.host.cfg.Hosts != nil {
		p.tenure.sender = p.replication.BeginTerm(epoch, record, replicationTerm{p.tenure})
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

// release ends the tenure for the owner of a later epoch.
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

// unserved is what a tenure leaves behind: messages whose effects nobody will see.
type unserved struct {
	epoch    uint64
	inputs   []Input
	listings []listing
}

// earlyMax bounds the requests that wait for one partition to be served. Gateways send one at a time until they are
// answered.
const earlyMax = 4096

// wait keeps a request while the partition is rebuilt under its epoch; p.mu is held. False: it has to be refused. So are changes of members:
// before the partition opens their gateway may say that the connection is over, and nobody would take its members away then.
func (p *partition) wait(from Gateway, epoch uint64, in Input) bool {
	if p.at != rebuilding || p.tenure.epoch != epoch || len(p.waiting) >= earlyMax || in.Kind == InPresence {
		return false
	}
	in.From = from
	p.waiting = append(p.waiting, in)
	return true
}

// end drops all actors of the tenure.
func (p *partition) end() unserved {
	if p.tenure == nil {
		return unserved{}
	}
	left := unserved{epoch: p.tenure.epoch, inputs: p.waiting, listings: p.listings}
	p.waiting, p.listings = nil, nil
	p.tenure.over.Store(true)
	if p.tenure.sender != nil {
		p.replication.EndTerm()
	}
	p.channels.all(func(a *activation) bool {
		dropped := append(a.Drop(), a.abandon()...)
		for i := range dropped {
			if dropped[i].isPermit() {
				p.host.cfg.Admission.Settle(a.state.App(), nil)
			}
		}
		left.inputs = append(left.inputs, dropped...)
		a.retire()
		return true
	})
	p.channels = newRegistry(len(p.of.parts))
	if p.host.cfg.Tap != nil {
		p.host.cfg.Tap.Over(p.id, p.tenure.epoch)
	}
	p.tenure, p.at = nil, away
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

// obligations are what the log says about a partition's channels.
type obligations struct {
	occupied, open   []Held
	members, regions []loggedChannel
}

// open builds the channels from the obligations and everything the gateways said, and serves from now on. What waited for
// that comes before anything else; it returns the requests that are still to be seen to.
func (p *partition) open(t *tenure, log obligations) (left []Input) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.applyRoster()
	if p.tenure != t || p.at != rebuilding || !p.barrier.Passed() || !p.takeOver(true) {
		return nil // the world went on while the log was read; the next nudge comes with what changed it
	}
	now := p.host.moment()
	var content *replica
	var timers []*frame.Remains
	if t.sender != nil {
		var inherited replication.History
		if inherited, timers = p.replication.Inherited(); inherited != nil {
			content = inherited.(*replicaHistory).replica
			t.since = content.since
			p.host.raiseFloor(content.floor)
		}
	}
	for _, h := range log.occupied {
		p.activate(h.position(), func(s *State) { s.Restore(now, true) })
	}
	for _, h := range log.open {
		a := p.channels.find(h.position())
		if a == nil {
			a = p.activate(h.position(), func(s *State) { s.Restore(now, false) })
		}
		a.state.RestoreOpen(now) // nothing has run yet
		a.setReported(unknownCounts)
	}
	p.restoreLogged(now, log.members, (*State).RestoreMembers)
	p.restoreLogged(now, log.regions, (*State).RestoreRegions)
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
		if a.tap != nil {
			a.tap.inherited = true // nothing has run yet
		}
		a.Offer(Input{Kind: InBarrierPassed, HistoryRestored: content != nil && !content.outdated}, actor.NoLimit)
		return true
	})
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

// deal gives a request that waited to its channel, where their order matters; p.mu is held. False: it is still to be seen to.
func (p *partition) deal(in Input) bool {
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

// activate makes a channel's actor. Nothing runs before its first message.
func (p *partition) activate(pos frame.Position, prepare func(*State)) *activation {
	a := &activation{tenure: p.tenure, state: p.host.newState(pos.App, pos.Name, p.tenure.since)}
	a.tally = p.tenure.tallies.of(p.host, a.state.App())
	if p.at == rebuilding {
		a.settling = true
		p.tenure.tallies.settling.Add(1)
	}
	if a.state.Profile().Taps != 0 && p.host.cfg.Tap != nil {
		a.tap = &tapped{what: a.state.Profile().Taps}
		a.setReported(frame.Counts{})
	}
	if p.host.keepsOnDisk(&a.state.Profile().Settings) {
		// Publishes may be retried that are not among what was taken over.
		a.disk = &stored{fresh: true, cold: p.host.cfg.Clock.Now().UnixMilli()-p.tenure.since.UnixMs() < a.state.Profile().IDRetention().Milliseconds()}
	}
	a.Init(p.host.sys, a)
	if prepare != nil {
		prepare(&a.state)
	}
	a.state.History().JoinAll(p.tenure.routes.Load().Replicas)
	p.channels.put(pos, a)
	return a
}

// offer gives an input to a channel and activates it if need be.
func (p *partition) offer(pos frame.Position, in Input, limit int) (*activation, actor.Outcome) {
	if a := p.channels.find(pos); a != nil {
		if outcome := a.Offer(in, limit); outcome != actor.Stopped {
			return a, outcome
		}
		// It has decided to stop and is on its way out of the registry: the next one takes its place.
	}
	var prepare func(*State)
	if p.at == rebuilding {
		prepare = func(s *State) { s.Restore(Moment{}, false) }
	}
	a := p.activate(pos, prepare)
	return a, a.Offer(in, limit)
}

// owns reports whether the partition is served under this epoch.
func (p *partition) owns(epoch uint64) bool {
	return p.at == serving && p.tenure.epoch == epoch
}

// put gives a channel something to do, and opens it if need be.
func (p *partition) put(g Gateway, epoch uint64, app, name string, in Input) frame.Refusal {
	pos, ok := p.place(app, name)
	if !ok {
		return frame.NotOwner
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.owns(epoch) {
		if p.wait(g, epoch, in) {
			return frame.Accepted
		}
		return frame.NotOwner
	}
	if p.tenure.routes.Load().refuses {
		return frame.TooFewReplicas
	}
	if in.Kind == InPresence && p.roster.isGone(g) {
		return frame.NotOwner // likewise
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

// query passes the question to the channel, or answers it when there is none: asking opens nothing.
func (p *partition) query(g Gateway, epoch uint64, m *frame.Query) *frame.QueryResult {
	refusal, passed := p.ask(g, epoch, m.App, m.Name, Input{Kind: InQuery, Query: m})
	if passed {
		return nil
	}
	return &frame.QueryResult{Req: m.Req, Refusal: refusal}
}

// history does the same with a question for the past. A channel that is not there has none.
func (p *partition) history(g Gateway, epoch uint64, m *frame.History) *frame.HistoryResult {
	refusal, passed := p.ask(g, epoch, m.App, m.Name, Input{Kind: InHistory, History: m})
	if passed {
		return nil
	}
	return &frame.HistoryResult{Req: m.Req, Refusal: refusal, Complete: m.After == "" && m.ByOffset == nil}
}

// lookup does the same with a question for one message.
func (p *partition) lookup(g Gateway, epoch uint64, m *frame.Lookup) *frame.HistoryResult {
	refusal, passed := p.ask(g, epoch, m.App, m.Name, Input{Kind: InLookup, Lookup: m})
	switch {
	case passed:
		return nil
	case refusal == frame.Accepted:
		refusal = frame.NotFound
	}
	return &frame.HistoryResult{Req: m.Req, Refusal: refusal}
}

// ask gives a question to a channel, if there is one and it takes it.
func (p *partition) ask(g Gateway, epoch uint64, app, name string, in Input) (refusal frame.Refusal, passed bool) {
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

// isStored says whether a question is for the past of a channel that has one on disk although there is no actor: one is made then.
func (p *partition) isStored(in *Input, app, name string) bool {
	if p.host.cfg.Archive == nil || in.Kind != InHistory && in.Kind != InLookup {
		return false
	}
	settings := p.host.cfg.Settings(app, name)
	return p.host.keepsOnDisk(&settings)
}

// isStreamQuery reports whether a question needs the epoch of a stream, which an actor must then begin.
func (p *partition) isStreamQuery(in *Input, app, name string) bool {
	if in.Kind != InHistory || in.History.ByOffset == nil {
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

// listPatience is how long a List may wait after an owner change. Most channels know at once what the gateways hold; one whose stored
// messages cannot be read at the moment must not keep the others from being listed.
const listPatience = time.Second

// listable are the Lists that wait no longer.
func (p *partition) listable() (list []listing) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.listings) > 0 && !p.settles() {
		list, p.listings = p.listings, nil
	}
	return list
}

// settles says that some channels do not know yet what the gateways hold. The partition is nudged when all do. p.mu is held.
func (p *partition) settles() bool {
	return p.tenure.tallies.settling.Load() > 0 && p.host.elapsed() < p.tenure.listBy
}

// list walks the open channels in order. It reads the states from outside their actors, so it neither wakes nor opens one. The result is nil
// when it is to follow.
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
		p.nudge() // for the end of its patience
		return nil
	}
	now := p.host.elapsed()
	p.channels.after(after, func(a *activation) bool {
		if m.App != "" && a.state.App() != m.App || !strings.HasPrefix(a.state.Name(), m.Prefix) {
			return true
		}
		l, open := a.listed(now)
		if !open {
			return true
		}
		if len(result.Channels) == limit {
			result.More = true
			return false
		}
		if result.Channels == nil {
			result.Channels = make([]frame.Listed, 0, min(limit, p.channels.n))
		}
		result.Channels = append(result.Channels, l)
		return true
	})
	return result
}

// care does what replication has to do from time to time, and says when the partition wants to be woken.
func (p *partition) care() (wake time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	wake = p.replication.Tick()
	if len(p.listings) > 0 {
		wake = replication.Earliest(wake, max(p.tenure.listBy, p.host.elapsed()+time.Millisecond))
	}
	return wake
}

// opens names the channel of a request that makes it if need be; other requests are answered where there is none.
func opens(in *Input) (app, name string, ok bool) {
	switch in.Kind {
	case InPublish:
		return in.Publish.App, in.Publish.Name, true
	case InPresence:
		return in.Presence.App, in.Presence.Name, true
	}
	return "", "", false
}
