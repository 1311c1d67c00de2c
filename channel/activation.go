package channel

import (
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/actor"
	"innkeeper/channel/event"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
	"innkeeper/channel/replication"
	"innkeeper/channel/serial"
)

// tenure is one time of owning a partition: from Acquire to Release. What its actors do counts only while it lasts.
type tenure struct {
	partition *partition
	epoch     uint64
	since     Stamp // all publishes behind it were taken here or by owners whose histories were taken over
	over      atomic.Bool
	routes    atomic.Pointer[routes] // to the replicas; never nil
	sending   sync.RWMutex           // below partition.mu; see replicationTerm.Quiesce
	tallies   tallies

	// Guarded by partition.mu.
	sender *replication.Sender // static; nil if the host does not replicate
	store  storeClaim
	listBy time.Duration // when a List waits no longer for channels; see partition.list
}

// activation is the shell of one channel: the actor that steps the state and carries out its effects.
type activation struct {
	actor.Actor[Input]
	tenure *tenure

	// Guarded by partition.mu.
	holders uint32 // bit g%32 is set when gateway g may hold something here; never misses one
	mark    uint32 // the last Snapshot that named this channel

	mu       sync.Mutex // below partition.mu; nothing is called with it held but Admission.Settle and Tap.News
	charged  Footprint  // what this channel adds to the host's accounting
	counted  gauge      // what this channel adds to the host's gauges
	retired  bool
	settling bool // it was made before the tenure served, and does not count itself yet
	state    State
	tally    *tally // static

	tap  *tapped // nil when nobody wants to know; guarded by mu
	disk *stored // nil when the channel is not kept there; written by Receive with mu held
}

// scratch is what a Receive works with. It is lent to one after the other.
type scratch struct {
	effects  []Effect
	caughtUp []oldParts // that the batch sends
}

// oldParts are CopyParts of what is old that one copy was sent.
type oldParts struct {
	stream uint64
	n      int
	upTo   Stamp // of the last publish in them
}

// gauge is one channel's share of the host's gauges.
type gauge struct{ open, occupied bool }

func holderBit(g Gateway) uint32 { return 1 << (g % 32) }

// Receive steps the state through a batch, then performs the effects in order.
func (a *activation) Receive(batch []Input, woken bool) actor.Next {
	host := a.tenure.partition.host
	now := host.moment()
	now.Fences = a.tenure
	if a.disk != nil {
		var ok bool
		if batch, ok = a.admit(now, batch); !ok {
			return actor.Next{Wake: a.heldUntil()}
		}
		woken = true
	}
	lent := host.scratch.Get().(*scratch)
	now.Gated = host.cfg.Admission != nil && host.cfg.Admission.Limited(a.state.App())
	now.Age = time.Duration(now.UnixMs-a.tenure.since.UnixMs()) * time.Millisecond
	effects, next, to, news, from, stuck := a.step(now, batch, woken, lent.effects)
	if t := a.tenure; a.sendCopies(effects, to, lent) {
		a.perform(effects, to)
		for i := range batch {
			if batch[i].Kind != InBacklog {
				continue
			}
			if s := to.stream(batch[i].Stream); s != nil {
				a.backlogSent(s, lent.caughtUp)
			}
		}
		if !from.IsZero() {
			to.sendCursor(a.state.App(), a.state.Name(), from.Position())
		}
		if news.What != 0 {
			a.say(news)
		}
	} else {
		t.partition.refuseAll(unserved{epoch: t.epoch, inputs: batch})
	}
	if stuck {
		a.tenure.partition.locked(a.tenure.sender.Stalled)
	}
	clear(effects)
	lent.effects = effects[:0]
	if cap(effects) <= scratchMax {
		host.scratch.Put(lent)
	}
	next.Stop = next.Stop && (a.disk == nil || !a.disk.waits())
	return next
}

// step also says which copies the effects are for, where somebody has begun to want publishes, zero for nowhere, and whether a publish
// waits for a copy that is lost. While a
// copy is catching up, tenure.sending is held to read when it returns.
func (a *activation) step(now Moment, batch []Input, woken bool, effects []Effect) (_ []Effect, _ actor.Next, to *routes, _ News, from Stamp, stuck bool) {
	t := a.tenure
	a.mu.Lock()
	defer a.mu.Unlock()
	to = t.routes.Load()
	for to.catchingUp {
		a.mu.Unlock()
		t.sending.RLock()
		a.mu.Lock()
		if to = t.routes.Load(); to.catchingUp {
			break
		}
		t.sending.RUnlock()
	}
	if now.Replicas = to.Replicas; a.disk != nil && a.state.Profile().Persist != (Persist{}) {
		effects = a.withDisk(&now, to, effects)
	}
	for i := range batch {
		if i > 0 && a.putBack(now, batch[i:]) {
			break
		}
		if batch[i].Page != nil && batch[i].Kind != InPublish {
			a.disk.reads--
		}
		effects = a.state.Step(now, batch[i], effects)
		if batch[i].Kind == InSettings && a.state.Profile().Persist == (Persist{}) {
			now.Replicas, now.Disk = to.Replicas, nil // what follows does not wait for the disk
		}
		if begin, changed := a.retap(now); changed { // what is behind it in the batch is told
			from = serial.Max(from, begin)
			effects = a.state.Step(now, Input{Kind: InTick}, effects)
		}
	}
	if woken {
		effects = a.state.Step(now, Input{Kind: InTick}, effects)
	}
	effects = a.state.EndBatch(effects)
	if expedite := t.partition.host.cfg.Expedite; expedite != nil && a.state.Status().Blocked {
		expedite()
	}
	if !a.retired {
		a.charge(a.state.Footprint())
	}
	if !a.spend(batch) {
		a.recount()
	}
	if a.disk == nil && a.tenure.partition.host.keepsOnDisk(&a.state.Profile().Settings) {
		a.disk = &stored{}
	}
	stuck = to.blocked && a.state.History().Pending()
	return effects, actor.Next{Wake: a.state.Wake(), Stop: a.state.Done()}, to, a.news(), from, stuck
}

// recount brings the host's gauges up to date; a.mu is held.
func (a *activation) recount() {
	if !a.retired {
		a.count(gauge{a.state.Open(), a.state.Status().Occupied})
		if a.settled() {
			a.tenure.partition.nudge() // Lists may wait for it
		}
	}
}

// count moves the host's gauges from what this channel added before to what it adds now.
func (a *activation) count(now gauge) {
	if now == a.counted {
		return
	}
	counters := &a.tenure.partition.host.counters
	counters.open.Add(delta(a.counted.open, now.open))
	counters.occupied.Add(delta(a.counted.occupied, now.occupied))
	a.tallied(a.counted.open, now.open)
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

// sendCopies sends the copies among effects, in as few frames as possible, and ends what step has begun. It comes before
// anything else: what anybody sees was sent to the replicas before. It is false when the tenure ended and nobody has seen
// anything.
func (a *activation) sendCopies(effects []Effect, to *routes, lent *scratch) bool {
	t := a.tenure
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
	// What was sent when the tenure ended may be short of these.
	return !over && !(copied && t.over.Load())
}

// sendTo sends those for one stream; some: there were any; ok: the session is not over.
func (a *activation) sendTo(f *replication.Stream, place history.ReplicaSet, effects []Effect, lent *scratch) (some, ok bool) {
	b := f.Batch(a.state.App(), a.state.Name())
	var upTo Stamp
	for i := range effects {
		if e := &effects[i]; e.Replicas&place != 0 {
			d := e.Message.(*frame.Delivery)
			if e.Backlog && b.Since == "" {
				b.Since = offsetOf(a.state.History().Bounds().CompleteAfter)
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

// perform carries out all other effects in order.
func (a *activation) perform(effects []Effect, to *routes) {
	p, epoch := a.tenure.partition, a.tenure.epoch
	host := p.host
	var published, delivered, refused uint64
	for i := 0; i < len(effects); i++ {
		e := &effects[i]
		switch e.Kind {
		case Propose:
			a.propose(e)
		case RequestPermit:
			a.ask()
		case ReadDisk:
			a.read(e)
		}
		if e.Kind != Send {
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

// propose hands a transition to the log. The answer comes back through the mailbox, which always takes it: a channel has
// at most two proposals under way, besides those for its members.
func (a *activation) propose(e *Effect) {
	host := a.tenure.partition.host
	host.counters.proposals.Add(1)
	t := event.Transition{Kind: e.Event, App: a.state.App(), Name: a.state.Name(), TimeMs: e.TimeMs, User: e.User}
	host.cfg.Log.Propose(a.tenure.partition.id, a.tenure.epoch, t, func(err error) {
		in := Input{Kind: InCommitted, Done: t.Kind}
		if err != nil {
			in.Kind = InFailed
		}
		a.Offer(in, actor.NoLimit)
	})
}

// ask asks for leave to open. The answer comes through the mailbox, as a proposal's does.
func (a *activation) ask() {
	leave, app := a.tenure.partition.host.cfg.Admission, a.state.App()
	leave.Ask(app, func(why frame.Refusal) {
		in := Input{Kind: InPermit, Refusal: why}
		if a.Offer(in, actor.NoLimit) != actor.Accepted && in.isPermit() {
			leave.Settle(app, nil)
		}
	})
}

// spend ends the leave that inputs brought, if any did: the channel counts from then on, or never will; a.mu is held.
func (a *activation) spend(batch []Input) (any bool) {
	for i := range batch {
		if batch[i].isPermit() {
			a.tenure.partition.host.cfg.Admission.Settle(a.state.App(), a.recount)
			any = true
		}
	}
	return any
}

// isPermit says whether an input brings leave to open.
func (in *Input) isPermit() bool { return in.Kind == InPermit && in.Refusal == frame.Accepted }

// Stopped takes the passivated channel out of its partition.
func (a *activation) Stopped() {
	p := a.tenure.partition
	p.mu.Lock()
	if p.tenure == a.tenure {
		p.channels.remove(a)
	}
	p.mu.Unlock()
	a.mu.Lock()
	if a.disk != nil && !a.disk.over && a.tap != nil && !a.tap.told.IsZero() && p.host.keepsOnDisk(&a.state.Profile().Settings) {
		p.host.cfg.Archive.Write(a.position(), a.state.Profile().Persist, withSent(nil, a.tap.told), nil)
	}
	a.mu.Unlock()
	a.retire()
}

// retire ends the channel's part in the host's figures and keeps its serials from ever going back.
func (a *activation) retire() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.retired = true
	a.count(gauge{})
	a.charge(0)
	a.tenure.partition.host.raiseFloor(a.state.History().Bounds().Last)
}

// listed is the channel as a List shows it; false when it is not open.
func (a *activation) listed(now time.Duration) (frame.Listed, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return frame.Listed{App: a.state.App(), Name: a.state.Name(), Counts: a.state.Counts(), Traffic: a.state.Traffic(now)}, a.state.Open()
}
