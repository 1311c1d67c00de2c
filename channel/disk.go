package channel

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/actor"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
	"innkeeper/channel/replication"
	"innkeeper/channel/serial"
	"innkeeper/cluster/backoff"
)

// stored is what an activation has beside its state when the channel is kept on disk: an actor never waits for a disk, so inputs that
// need something from there are held until it was read, and all that came behind them. reads is owned by Receive, the rest is guarded
// by activation.mu.
type stored struct {
	cold   bool                  // the last publishes have to be read before anything else
	loaded bool                  // they were, and are not taken in yet
	recent []*frame.Delivery     // these are they
	stream *history.StoredStream // read along with them; nil if it was not needed
	fresh  bool                  // the channel has just been activated, and may have to read its stream
	held   []Input
	busy   bool          // something is read for the first of held
	pause  time.Duration // before it is read again; 0 unless that has failed
	over   bool          // the tenure is
	reads  int           // questions that wait for a page
	// given is up to where what is in memory was given to the archive. Effects of the last step may be dropped when the tenure ends.
	given Stamp
	// recovered is Disk.Recovered.
	recovered Stamp
	// late counts writes under way of what may be seen before it is on disk: that was inherited.
	late atomic.Int32
	// damaged is set while reads fail with ErrDamaged.
	damaged atomic.Bool
}

const (
	// readersMax is how many reads of a host are under way at the same time. Others wait for their turn.
	readersMax = 16
	// questionsMax is how many questions for the past may wait with them. What channels need to go on is bounded by their number.
	questionsMax = 2048
)

// readers run what reads the disk.
type readers struct {
	room      chan struct{}
	questions atomic.Int64

	mu      sync.Mutex
	closed  bool
	running sync.WaitGroup
}

// answer runs what reads for a question, when it may. It is false when too many wait already.
func (r *readers) answer(when func(func()), read func()) bool {
	if r.questions.Add(1) > questionsMax {
		r.questions.Add(-1)
		return false
	}
	when(func() {
		r.run(func() {
			defer r.questions.Add(-1)
			read()
		})
	})
	return true
}

// close waits for what is being read. Nothing begins any more.
func (r *readers) close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.running.Wait()
}

func (r *readers) run(read func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return
	}
	r.running.Go(read)
}

// locatedWithin is how long a read waits until it is known which node has the messages.
const locatedWithin = time.Second

// inTurn reads when there is room, and again as soon as it is known which node has what is missing. While it waits for that it takes no room:
// channels whose messages cannot be read must not keep others from the disk.
func inTurn[T any](r *readers, read func() (T, error)) (T, error) {
	for {
		r.room <- struct{}{}
		result, err := read()
		<-r.room
		missing, ok := errors.AsType[*UnlocatedError](err)
		if !ok {
			return result, err
		}
		select {
		case <-missing.Known:
		case <-time.After(locatedWithin):
			return result, err
		}
	}
}

// keepsOnDisk says whether a channel with this profile is kept there.
func (h *Host) keepsOnDisk(of *Settings) bool {
	return of.Persist != (Persist{}) && h.cfg.Archive != nil
}

func positionOf(app, name string) frame.Position {
	h := Held{App: app, Name: name}
	return h.position()
}

func (a *activation) position() frame.Position { return positionOf(a.state.App(), a.state.Name()) }

// admit gives the inputs that can be stepped now. ok is false when there is nothing to do before something was read: Receive is called
// again then. Requests that wait for too long are refused.
func (a *activation) admit(now Moment, batch []Input) (ready []Input, ok bool) {
	d, host := a.disk, a.tenure.partition.host
	var late []Input
	defer func() { a.turnDown(late) }()
	a.mu.Lock()
	if d.over {
		a.mu.Unlock()
		a.refuse(batch)
		return nil, false
	}
	defer a.mu.Unlock()
	a.state.ExpireHistory(now) // the step to come finds what is here now
	if d.fresh {
		d.fresh, d.cold = false, d.cold || a.state.StreamNeedsDisk(now)
	}
	absent := func(in *Input) bool { return in.Page == nil && a.state.ReadForEdit(in.Publish) != nil }
	if !d.cold && !d.loaded && len(d.held) == 0 && !slices.ContainsFunc(batch, func(in Input) bool { return absent(&in) }) {
		return batch, true
	}
	late = slices.DeleteFunc(append(d.hold(now.Since, batch), d.overdue(now.Since)...), func(in Input) bool {
		return in.Kind == InPublish && a.state.History().IsRetry(in.Publish) // its gateway will say that the outcome is unknown
	})
	switch {
	case d.busy:
		return nil, false
	case d.cold:
		d.busy = true
		known := now.UnixMs - a.state.Profile().IDRetention().Milliseconds()
		p, settings, needsStream := a.tenure.partition, a.state.Profile().HistoryConfig(), a.state.StreamNeedsDisk(now)
		completeSince := func() Stamp { return host.cfg.Archive.CompleteSince(p.of.began, p.id) }
		var read func()
		read = func() {
			list, err := inTurn(&host.readers, func() ([]*frame.Delivery, error) { return history.ReadRecent(host.cfg.Archive, a.position(), known) })
			var stream *history.StoredStream
			if err == nil && needsStream {
				stream, err = inTurn(&host.readers, func() (*history.StoredStream, error) {
					return history.ReadStream(host.cfg.Archive, a.position(), completeSince, &settings, now.UnixMs)
				})
			}
			a.found(err, func() { d.cold, d.loaded, d.recent, d.stream = false, true, list, stream }, read)
		}
		host.readers.run(read)
		return nil, false
	case d.loaded, a.state.Profile().Persist != (Persist{}) && !a.state.History().Joined(history.DiskStream):
		a.Offer(Input{}, actor.NoLimit) // what is held comes when they were taken in, and the disk has been sent what is in memory
		return nil, true
	}
	n := 0
	for n < len(d.held) && !absent(&d.held[n]) {
		n++
	}
	ready = slices.Clone(d.held[:n])
	if d.held = slices.Clone(d.held[n:]); n > 0 && len(d.held) > 0 {
		a.Offer(Input{}, actor.NoLimit) // the next one's message is read when these are done: they may change it
	} else if len(d.held) > 0 {
		d.busy = true
		read := a.state.ReadForEdit(d.held[0].Publish)
		a.onceWritten(func() {
			host.readers.run(func() {
				p, err := inTurn(&host.readers, func() (*history.Page, error) { return read.Run(host.cfg.Archive, a.position()) })
				var refused []Input
				a.found(nil, func() {
					switch {
					case len(d.held) == 0: // the tenure is over
					case err == nil:
						d.held[0].Page = p
					default: // others must not wait for a message that cannot be had
						refused, d.held = d.held[:1:1], d.held[1:]
					}
				}, nil)
				if len(refused) > 0 {
					a.unreadable(err)
					a.turnDown(refused)
				}
			})
		})
	}
	return ready, n > 0 || len(d.held) == 0
}

// putBack holds the rest of a batch again when its first input changes a message that those before it have pushed out of memory. Nothing is
// read for other inputs meanwhile, see admit. a.mu is held.
func (a *activation) putBack(now Moment, rest []Input) bool {
	d := a.disk
	if d == nil || d.over || rest[0].Page != nil || a.state.ReadForEdit(rest[0].Publish) == nil {
		return false
	}
	for i := range rest {
		rest[i].QueuedAt = cmp.Or(rest[i].QueuedAt, now.Since) // some have waited before
	}
	d.held = append(slices.Clone(rest), d.held...)
	clear(rest)
	a.Offer(Input{}, actor.NoLimit)
	return true
}

// The first and the longest pause after a read that failed. The longest is less than heldFor: a request that comes when the messages can be
// read again is not refused.
const (
	readAgain     = 200 * time.Millisecond
	readAgainMost = 3 * time.Second
)

// onceWritten calls read when the disk has all that may be seen, maybe from another goroutine. It does not when the disk fails, or the node
// ends.
func (a *activation) onceWritten(read func()) {
	if a.disk.late.Load() == 0 {
		read()
	} else {
		a.tenure.partition.host.cfg.Archive.Flush(read)
	}
}

// found goes on when something was read for inputs that are held, or reads it again.
func (a *activation) found(err error, take func(), again func()) {
	if err != nil {
		a.mu.Lock()
		over, pause := a.disk.over, backoff.Next(a.disk.pause, readAgain, readAgainMost)
		a.disk.pause = pause
		a.mu.Unlock()
		if !over {
			a.unreadable(err)
			time.AfterFunc(pause, func() { a.tenure.partition.host.readers.run(again) })
		}
		return
	}
	a.mu.Lock()
	a.disk.damaged.Store(false)
	take()
	a.disk.busy, a.disk.pause = false, 0
	a.mu.Unlock()
	a.Offer(Input{}, actor.NoLimit)
}

func (a *activation) unreadable(err error) {
	a.disk.damaged.Store(errors.Is(err, ErrDamaged))
	a.tenure.partition.host.log.Debug("stored messages of a channel cannot be read yet", "app", a.state.App(), "channel", a.state.Name(), "err", err)
}

// abandon gives the inputs that are held to whoever ends the tenure; a.mu is not held.
func (a *activation) abandon() (held []Input) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.disk != nil {
		held, a.disk.held, a.disk.over = a.disk.held, nil, true
	}
	return held
}

// refuse answers inputs that came when the tenure was over.
func (a *activation) refuse(batch []Input) {
	p := a.tenure.partition
	for i := range batch {
		if batch[i].isPermit() {
			p.host.cfg.Admission.Settle(a.state.App(), nil)
		}
	}
	p.refuseAll(unserved{epoch: a.tenure.epoch, inputs: batch})
}

// refusal is the answer to a request whose messages could not be read.
func (d *stored) refusal() frame.Refusal {
	if d.damaged.Load() {
		return frame.Damaged
	}
	return frame.Busy
}

// waits says that the actor has something to wait for.
func (d *stored) waits() bool { return d.reads > 0 || d.busy || len(d.held) > 0 }

// withDisk is what a step of a channel that is kept on disk begins with; a.mu is held.
func (a *activation) withDisk(now *Moment, to *routes, effects []Effect) []Effect {
	d, t, archive := a.disk, a.tenure, a.tenure.partition.host.cfg.Archive
	now.Replicas = to.stored
	now.Disk = &history.Disk{Recovered: d.recovered, Since: archive.Since(t.partition.of.began, t.partition.id), Refusal: archive.Refusal(a.state.App())}
	if to.full(archive) {
		now.Disk.Refusal = frame.DiskFull
	}
	if since := now.Disk.Since; !since.IsZero() {
		now.Age = max(now.Age, time.Duration(now.UnixMs-since.UnixMs())*time.Millisecond)
	}
	if d.loaded {
		effects = a.state.Recover(*now, d.recent, d.stream, effects)
		d.loaded, d.recent, d.stream, d.recovered = false, nil, nil, now.Disk.Recovered
		if d.given = (Stamp{}); a.state.History().Joined(history.DiskStream) && !slices.ContainsFunc(effects, func(e Effect) bool { return e.Replicas&(1<<len(to.streams)) != 0 }) {
			d.given = a.state.History().Bounds().Last // else the disk lacks some, which are among the effects
		}
	}
	return a.state.UseDisk(*now, effects)
}

// full says that a replica's disk takes no more.
func (f *routes) full(archive Archive) bool {
	return slices.ContainsFunc(f.streams, func(one *replication.Stream) bool { return one != nil && archive.FullAt(one.Node) })
}

// write keeps on disk what is among effects for it. The answer comes like that of a replica.
func (a *activation) write(effects []Effect, place history.ReplicaSet) {
	var list []Stored
	late := int32(0)
	for i := range effects {
		if e := &effects[i]; e.Replicas&place != 0 {
			one := a.tenure.partition.host.stored(e.Message.(*frame.Delivery))
			if e.Backlog || e.Kind == Erase {
				late = 1
			}
			if e.Kind == Erase {
				one.Data = nil
			}
			list = append(list, one)
		}
	}
	if len(list) == 0 {
		return
	}
	upTo := list[len(list)-1].At
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.disk.over {
		return // saveRest did it, unless they came too late for that
	}
	a.disk.given = serial.Max(a.disk.given, upTo)
	if a.tap != nil {
		list = withSent(list, a.tap.told)
	}
	a.disk.late.Add(late)
	a.tenure.partition.host.cfg.Archive.Write(a.position(), a.state.Profile().Persist, list, func() {
		a.disk.late.Add(-late)
		a.Offer(Input{Kind: InReplicated, Stream: history.DiskStream, UpTo: upTo}, actor.NoLimit)
	})
}

// saveRest has the disk keep what the next term inherits from this one, which is taken to have all of it. a.mu is held, and nothing is
// written afterwards.
func (a *activation) saveRest() {
	a.disk.over = true
	var list []Stored
	for e := range a.state.History().Entries(a.disk.given) {
		list = append(list, a.tenure.partition.host.stored(e.Delivery))
	}
	if a.tap != nil {
		list = withSent(list, a.tap.told)
	}
	if len(list) > 0 {
		a.tenure.partition.host.cfg.Archive.Write(a.position(), a.state.Profile().Persist, list, nil)
	}
}

// withSent has the disk keep up to where rules have sent the messages of a channel, with what is written anyway or when the memory lets go
// of it: who owns the channel next sends nothing twice that is older.
func withSent(list []Stored, told Stamp) []Stored {
	if !told.IsZero() {
		list = append(list, Stored{At: told, Sent: true})
	}
	return list
}

// SentOnDisk is up to where rules have sent the messages of a channel that left this node's memory; "": unknown.
func (h *Host) SentOnDisk(app, name string) string {
	if h.cfg.Archive == nil {
		return ""
	}
	if at := h.cfg.Archive.Sent(positionOf(app, name)); !at.IsZero() {
		return at.Position()
	}
	return ""
}

// read reads what a question needs and asks it again.
func (a *activation) read(e *Effect) {
	host, p, to, r := a.tenure.partition.host, a.tenure.partition, e.To, e.Read
	in := Input{Kind: InHistory, From: to}
	if in.History, in.Lookup = r.Request(); in.Lookup != nil {
		in.Kind = InLookup
	}
	a.disk.reads++
	refuse := func(why frame.Refusal) {
		host.refuse(host.roster.Load().id(to), p.id, a.tenure.epoch, in.Request(), why)
	}
	if !host.readers.answer(a.onceWritten, func() {
		var err error
		in.Page, err = inTurn(&host.readers, func() (*history.Page, error) { return r.Run(host.cfg.Archive, a.position()) })
		if err != nil {
			a.unreadable(err)
			refuse(a.disk.refusal())
			in = Input{Page: &history.Page{}} // nothing waits for it any more
		}
		if a.Offer(in, actor.NoLimit) != actor.Accepted {
			p.refuseAll(unserved{epoch: a.tenure.epoch, inputs: []Input{in}})
		}
	}) {
		a.disk.reads--
		refuse(frame.Busy)
	}
}

// stored is storedOf in a format that every node which may still join the cluster can read.
func (h *Host) stored(d *frame.Delivery) Stored {
	if h.cfg.Level != nil {
		d = frame.Downgrade(d, h.cfg.Level)
	}
	return history.Encode(d)
}
