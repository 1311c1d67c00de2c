package host

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/actor"
	"innkeeper/channel"
	"innkeeper/channel/event"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
	"innkeeper/channel/replication"
	"innkeeper/channel/serial"
)

// term is one period of owning a partition, from Acquire to Release. The effects of its actors count only while it lasts.
type term struct {
	partition *partition
	epoch     uint64
	since     channel.Stamp // all later publishes went to this owner, or to owners whose history it has
	over      atomic.Bool
	routes    atomic.Pointer[routes] // to the replicas; never nil
	sending   sync.RWMutex           // below partition.mu; see replicationTerm.Quiesce
	tallies   tallies

	// Guarded by partition.mu.
	sender     *replication.Sender // static; nil if the host does not replicate
	store      storeClaim
	configured bool          // Config.AwaitSettings has returned
	listBy     time.Duration // when listings stop waiting for channels; see partition.list

	sinceAt        time.Time     // no earlier than the moment of since; only its monotonic reading is used
	displacedFloor channel.Stamp // follows the stamps of earlier terms whose age is unknown, because they were ahead of the clock
}

// activation is the actor of one channel. It steps the state and performs the effects.
type activation struct {
	actor.Actor[channel.Input]
	term *term

	// Guarded by partition.mu.
	holders uint32 // a Bloom filter of the gateways that may have a registration: bit g%32
	mark    uint32 // the last Snapshot that named this channel

	mu       sync.Mutex        // below partition.mu; nothing is called with it held but Admission.Settle and RuleNotifier.Changed
	charged  channel.Footprint // what this channel adds to the host's accounting
	counted  gauge             // what this channel adds to the host's gauges
	retired  bool
	settling bool // it was created during the takeover, and is not counted yet
	state    channel.State
	tally    *tally // static

	progress *ruleProgress // nil unless rules watch the channel; guarded by mu
	disk     *stored       // nil unless the channel is persisted; written by Receive with mu held
}

// scratch holds the buffers of one Receive. They are pooled.
type scratch struct {
	effects  []channel.Effect
	caughtUp []oldParts // the backlog that the batch has sent
	// completeAfter is copied from the history under a.mu, because the end of the term may detach the history while effects are performed.
	completeAfter channel.Stamp
}

// oldParts counts the backlog frames that were sent to one replica.
type oldParts struct {
	stream uint64
	n      int
	upTo   channel.Stamp // of the last publish in them
}

// gauge is one channel's share of the host's gauges. It is a bit set, so that an activation stays in its size class.
type gauge uint8

const (
	gaugeOpen gauge = 1 << iota
	gaugeOccupied
	gaugeHeld
)

func gaugeOf(s *channel.State) (g gauge) {
	if s.Status().Occupied {
		g = gaugeOccupied
	}
	switch {
	case s.Metered():
		g |= gaugeOpen
	case g == gaugeOccupied || s.Open():
		g |= gaugeHeld
	}
	return g
}

// change returns how the number of channels that have all bits changes when one channel goes from was to is.
func (bits gauge) change(was, is gauge) int64 { return delta(was&bits == bits, is&bits == bits) }

func holderBit(g channel.Gateway) uint32 { return 1 << (g % 32) }

// Receive steps the state through a batch, then performs the effects in order.
func (a *activation) Receive(batch []channel.Input, woken bool) actor.Next {
	host := a.term.partition.host
	now := host.moment()
	now.Jobs, now.MembersSince = a.term, a.term.since
	now.Fences, now.Erasures = a.term, &a.term.partition.host.erasures
	if a.disk != nil {
		var ok bool
		if batch, ok = a.admit(now, batch); !ok {
			return actor.Next{Wake: a.heldUntil()}
		}
		woken = true
	}
	lent := host.scratch.Get().(*scratch)
	now.Gated = host.cfg.Admission != nil && host.cfg.Admission.Limited(a.state.App())
	now.Age = a.term.age(now.UnixMs)
	now.MemoryAge = now.Age
	result := a.step(now, batch, woken, lent)
	effects, next, to := result.effects, result.next, result.routes
	if t := a.term; a.sendCopies(effects, to, lent) {
		a.perform(effects, to)
		for i := range batch {
			if batch[i].Kind != channel.InBacklog {
				continue
			}
			if s := to.stream(batch[i].Stream); s != nil {
				a.backlogSent(s, lent.caughtUp)
			}
		}
		if !result.ruleCursor.IsZero() {
			to.sendCursor(a.state.App(), a.state.Name(), result.ruleCursor.Position())
		}
		if result.change.What != 0 || result.change.closing {
			a.notifyRules(result.change)
		}
	} else {
		t.partition.refuseAll(unserved{epoch: t.epoch, inputs: batch})
	}
	if result.stalled {
		a.term.partition.locked(a.term.sender.Stalled)
	}
	clear(effects)
	lent.effects = effects[:0]
	if cap(effects) <= scratchMax {
		host.scratch.Put(lent)
	}
	next.Stop = next.Stop && (a.disk == nil || !a.disk.waits())
	return next
}

// stepResult is what remains to be done after a batch, without the channel's lock.
type stepResult struct {
	effects    []channel.Effect
	next       actor.Next
	routes     *routes       // that the effects refer to
	change     Change        // for the rules
	ruleCursor channel.Stamp // at which a new rule begins, or zero
	stalled    bool          // a publish waits for a lost replica
}

// step applies a batch under a.mu. If a replica is catching up, it returns with term.sending held for reading, which sendCopies releases.
func (a *activation) step(now channel.Moment, batch []channel.Input, woken bool, lent *scratch) stepResult {
	var ruleCursor channel.Stamp
	t, effects := a.term, lent.effects
	a.mu.Lock()
	defer a.mu.Unlock()
	to := t.routes.Load()
	for to.catchingUp {
		a.mu.Unlock()
		t.sending.RLock()
		a.mu.Lock()
		if to = t.routes.Load(); to.catchingUp {
			to = to.paced()
			break
		}
		t.sending.RUnlock()
	}
	if now.Replicas = to.Replicas; a.disk != nil && a.state.Profile().Persist != (channel.Persist{}) {
		effects = a.withDisk(&now, to, effects)
	}
	wasOpen := a.state.Open()
	for i := range batch {
		if i > 0 && a.putBack(now, batch[i:]) {
			break
		}
		if batch[i].Page != nil && batch[i].Kind != channel.InPublish {
			a.disk.reads--
		}
		effects = a.state.Step(now, batch[i], effects)
		if batch[i].Kind == channel.InSettings && a.state.Profile().Persist == (channel.Persist{}) {
			now.Replicas, now.Disk = to.Replicas, nil // what follows does not wait for the disk
		}
		if batch[i].Kind == channel.InQuery {
			a.noteQuery()
		}
		if begin, changed := a.applyRuleSources(now); changed { // the rule receives the rest of the batch
			ruleCursor = serial.Max(ruleCursor, begin)
			effects = a.state.Step(now, channel.Input{Kind: channel.InTick}, effects)
		}
	}
	if woken {
		effects = a.state.Step(now, channel.Input{Kind: channel.InTick}, effects)
	}
	effects = a.state.EndBatch(effects)
	last := a.state.History().Bounds().Last
	t.partition.host.noteAssigned(last)
	t.partition.host.noteIfAhead(last, now.UnixMs)
	t.partition.host.checkTime(now.UnixMs)
	if expedite := t.partition.host.cfg.Expedite; expedite != nil && a.state.Status().Blocked {
		expedite()
	}
	if !a.retired {
		a.charge(a.state.Footprint())
	}
	if !wasOpen && a.state.Open() {
		a.countOpening()
	}
	if !a.releasePermit(batch) {
		a.recount()
	}
	if a.disk == nil && a.term.partition.host.keepsOnDisk(&a.state.Profile().Settings) {
		a.disk = &stored{}
	}
	reconfigured := slices.ContainsFunc(batch, func(in channel.Input) bool { return in.Kind == channel.InSettings })
	if reconfigured && a.term.partition.host.keepsOnDisk(&a.state.Profile().Settings) {
		a.Offer(channel.Input{}, actor.NoLimit) // the next batch stores what is only in memory, which may otherwise expire first
	}
	lent.completeAfter = a.state.History().Bounds().CompleteAfter
	return stepResult{
		effects: effects, next: actor.Next{Wake: a.state.Wake(), Stop: a.state.Done()}, routes: to, change: a.change(), ruleCursor: ruleCursor,
		stalled: to.blocked && a.state.History().Pending(),
	}
}

// recount updates the host's gauges. a.mu is held.
func (a *activation) recount() {
	if !a.retired {
		a.count(gaugeOf(&a.state))
		if a.settled() {
			a.term.partition.nudge() // Lists may wait for it
		}
	}
}

// count replaces this channel's share of the host's gauges.
func (a *activation) count(now gauge) {
	if now == a.counted {
		return
	}
	counters := &a.term.partition.host.counters
	counters.open.Add(gaugeOpen.change(a.counted, now))
	counters.occupied.Add(gaugeOccupied.change(a.counted, now))
	counters.held.Add(gaugeHeld.change(a.counted, now))
	a.tallied(a.counted, now)
	a.counted = now
}

func delta(was, is bool) int64 {
	switch {
	case is && !was:
		return 1
	case was && !is:
		return -1
	}
	return 0
}

// sendCopies performs the effects for replicas and the disk, in as few frames as possible. It precedes the other effects, so that clients see
// nothing that was not sent to the replicas. It returns false if the term is over and the other effects must be dropped.
func (a *activation) sendCopies(effects []channel.Effect, to *routes, lent *scratch) bool {
	t := a.term
	lent.caughtUp = lent.caughtUp[:0]
	over, copied := t.over.Load(), false
	var broken []*replication.Stream
	if !over {
		to.each(func(i int, f *replication.Stream) {
			some, ok := a.sendTo(f, 1<<i, effects, lent)
			if copied = copied || some; !ok {
				broken = append(broken, f)
			}
		})
	}
	if to.catchingUp {
		t.sending.RUnlock()
	}
	for _, f := range broken {
		t.partition.locked(func() { t.sender.SendFailed(f) })
	}
	if a.disk != nil && !over {
		a.write(effects, 1<<len(to.streams))
	}
	// If the term has ended meanwhile, the history that was handed over may not include these.
	return !over && !(copied && t.over.Load())
}

// sendTo sends the effects for one replica. some reports whether there were any, and ok whether its session is still open.
func (a *activation) sendTo(f *replication.Stream, place history.ReplicaSet, effects []channel.Effect, lent *scratch) (some, ok bool) {
	b := f.Batch(a.state.App(), a.state.Name())
	var upTo channel.Stamp
	for i := range effects {
		if e := &effects[i]; e.Replicas&place != 0 {
			d := e.Message.(*frame.Delivery)
			if e.Backlog && b.Since == "" {
				b.Since = offsetOf(lent.completeAfter)
			}
			if b.Add(d, e.Backlog); e.Backlog && d.Serial != "" {
				upTo = serial.Parse(d.Serial)
			}
			some = true
		}
	}
	frames, ok := b.Close()
	if frames > 0 {
		lent.caughtUp = append(lent.caughtUp, oldParts{f.ID, frames, upTo})
	}
	return some, ok
}

// perform performs the effects for gateways, the log and the disk's readers, in order.
func (a *activation) perform(effects []channel.Effect, to *routes) {
	p, epoch := a.term.partition, a.term.epoch
	host := p.host
	var published, delivered, refused uint64
	for i := 0; i < len(effects); i++ {
		e := &effects[i]
		switch e.Kind {
		case channel.Propose:
			a.propose(e)
		case channel.RequestPermit:
			a.requestPermit()
		case channel.RequestJob:
			host.cfg.Wakes.Wake(a.state.App(), e.User, a.state.Name())
		case channel.EndBackoff:
			host.cfg.Wakes.EndBackoff(a.state.App(), e.User, a.state.Name())
		case channel.ReadDisk:
			a.read(e)
		case channel.Count:
			a.countUsage(e.Usage)
		}
		if e.Kind != channel.Send {
			continue
		}
		switch m := e.Message.(type) {
		case *frame.Delivery:
			if host.cfg.Multicaster != nil {
				n := host.multicast(effects[i:], p.id, epoch, m)
				delivered, i = delivered+uint64(n), i+n-1
				continue
			}
			delivered++
		case *frame.Published:
			if m.Refusal == frame.Accepted {
				published++
			} else {
				refused++
			}
		}
		host.send(e.To, p.id, epoch, e.Message)
	}
	if published+delivered+refused > 0 {
		host.counters.publishes.Add(published)
		host.counters.deliveries.Add(delivered)
		host.counters.refused.Add(refused)
	}
}

// propose hands a transition to the log. The result returns through the mailbox without a limit: a channel has at most two outstanding
// proposals, apart from those for members and regions.
func (a *activation) propose(e *channel.Effect) {
	host := a.term.partition.host
	host.counters.proposals.Add(1)
	t := event.Transition{Kind: e.Event, App: a.state.App(), Name: a.state.Name(), TimeMs: e.TimeMs, User: e.User, Left: e.Left}
	host.cfg.Log.Propose(a.term.partition.id, a.term.epoch, t, func(err error) {
		in := channel.Input{Kind: channel.InCommitted, Done: t.Kind}
		if err != nil {
			in.Kind = channel.InFailed
		}
		a.Offer(in, actor.NoLimit)
	})
}

// requestPermit asks whether the channel may open. The answer returns through the mailbox.
func (a *activation) requestPermit() {
	admission, app := a.term.partition.host.cfg.Admission, a.state.App()
	admission.Ask(app, func(why frame.Refusal) {
		in := channel.Input{Kind: channel.InPermit, Refusal: why}
		if a.Offer(in, actor.NoLimit) != actor.Accepted && grantsPermit(&in) {
			admission.Settle(app, nil)
		}
	})
}

// releasePermit settles the permits that a batch has brought, and reports whether there were any. a.mu is held.
func (a *activation) releasePermit(batch []channel.Input) (any bool) {
	for i := range batch {
		if grantsPermit(&batch[i]) {
			a.term.partition.host.cfg.Admission.Settle(a.state.App(), a.recount)
			any = true
		}
	}
	return any
}

// grantsPermit reports whether an input brings a permit to open.
func grantsPermit(in *channel.Input) bool {
	return in.Kind == channel.InPermit && in.Refusal == frame.Accepted
}

// Stopped removes the passivated channel from its partition.
func (a *activation) Stopped() {
	p := a.term.partition
	p.mu.Lock()
	if p.term == a.term {
		p.channels.remove(a)
	}
	p.mu.Unlock()
	a.mu.Lock()
	if a.disk != nil && !a.disk.over && !a.ruleCursor().IsZero() && p.host.keepsOnDisk(&a.state.Profile().Settings) {
		p.host.cfg.Archive.Write(a.position(), a.state.Profile().Persist, withSent(nil, a.ruleCursor()), nil)
	}
	a.mu.Unlock()
	a.retire()
}

// retire removes the channel from the host's gauges and accounting, and makes later serials continue after its own.
func (a *activation) retire() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.count(0)
	if !a.retired && a.tally != nil {
		a.tally.release()
	}
	a.retired = true
	a.recharge(0) // the channel may only have moved
	a.term.partition.host.raiseFloor(a.state.History().Bounds().Last)
}

// listed returns the channel's row in a listing, and whether it is open. Neither is known before its takeover has finished, and unknown then
// has the reason.
func (a *activation) listed(now time.Duration) (row frame.Listed, open bool, unknown frame.Refusal) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.state.Restoring() {
		unknown = frame.Busy
		if a.disk != nil {
			unknown = a.disk.refusal()
		}
	}
	row = frame.Listed{App: a.state.App(), Name: a.state.Name(), Counts: a.state.Counts(), Traffic: a.state.Traffic(now)}
	return row, a.state.Open(), unknown
}
