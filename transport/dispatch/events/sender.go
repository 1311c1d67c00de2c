package events

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"innkeeper/actor/stack"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/policy"
)

// sender serves one rule. It is the shell around a pump: run owns the pump of the term and performs what it asks for.
type sender struct {
	// Static after construction.
	config *Config
	rule   dispatch.Rule
	memory *appMemory
	order  int // in which it was added to the dispatcher

	replays  chan replay      // not buffered: taken by a pass
	commands chan func(*work) // likewise
	sweeps   chan struct{}    // asks to advance the cursor past the events of other apps
	tally    tally            // what Status shows; over all terms
	attempts dispatch.AttemptLog
}

// replay is a request to move the cursor back.
type replay struct {
	cursor uint64
	done   chan<- error // has room
}

// newSender takes a validated rule.
func newSender(c *Config, l *appMemory, r dispatch.Rule) (*sender, error) {
	s := &sender{config: c, rule: r, memory: l, replays: make(chan replay), commands: make(chan func(*work)), sweeps: make(chan struct{}, 1)}
	sink, err := dispatch.OpenSink(c.sink(), &s.rule, nil) // what cannot be opened shall show now, not when this node leads
	if err != nil {
		return nil, fmt.Errorf("dispatch: rule %q of app %q: %w", r.ID, r.App, err)
	}
	sink.Close()
	return s, nil
}

// errNoLease says that a request was not made.
var errNoLease = errors.New("this node does not hold its lease")

// What the helpers of run report.
type (
	sendDone struct {
		lane  int
		n     int    // events in the batch
		last  uint64 // seq of the last of them
		bytes int64
		err   error
	}
	commitDone struct {
		seq   uint64
		saved bool // it included the parked set
		err   error
	}
	gapDone struct{ err error }
)

// work is the state of one pass; touched by run's goroutine alone, except where said.
type work struct {
	*sender
	ctx       context.Context // ends with the pass
	term      context.Context // ends with the term
	pump      *pump
	sink      *dispatch.Sink
	reports   chan any // room for a report of every helper that can be running
	helpers   sync.WaitGroup
	changed   <-chan struct{} // closed when the app has new events; nil while it may have unread ones
	advanceTo uint64          // the position may move here although the app has no event here
	flying    int64           // bytes of the lanes' requests
	charged   usage           // as recorded in memory
	limp      bool            // some request failed and was not accepted since
	paused    bool            // likewise, and the target answered 410 and has accepted nothing since
	advised   bool            // likewise, and the log says what to change
	gap       gap
	skip      uint64 // events up to here belong to a gap of which nothing is sent
	dropped   uint64 // what the cursor was to be set to when it turned out to be gone; 0 while it is there

	lastUsed time.Time // when the pass last read an event; a pass that has read none ends as soon as it is idle
	idle     bool      // the pass has ended because it had nothing to do

	complained bool      // a failure was reported, and its end was not
	row        parkedRow // used by the one commit in flight
	stale      bool      // the row is not what this pass read or wrote
	exhausted  bool      // the log says that the parked set is full
}

// run sends the rule's events until ctx ends or the rule is idle. In the second case, it returns where to continue. All it started has
// ended when it returns.
func (s *sender) run(ctx context.Context, from begin) (next begin, idle bool) {
	defer s.tally.leave()
	sink, err := dispatch.OpenSink(s.config.sink(), &s.rule, &s.attempts)
	if err != nil { // it was opened before
		s.config.Logger.Error("cannot open the target of a rule", "app", s.rule.App, "rule", s.rule.ID, "err", err)
		return from, false
	}
	defer sink.Close()
	if sink.HasBackgroundWork() {
		var background sync.WaitGroup
		defer background.Wait()
		background.Go(func() { sink.Run(ctx, s.tally.background) })
	}
	for ctx.Err() == nil {
		if from, idle = s.pass(ctx, sink, from); idle {
			return from, true
		}
	}
	return from, false
}

// pass sends what is behind the cursor in the log, until ctx ends, the rule is idle, or somebody moves the cursor back or drops it. For that
// everything in flight must have ended: it knows only the way forward. It returns where the next one begins.
func (s *sender) pass(ctx context.Context, sink *dispatch.Sink, from begin) (next begin, idle bool) {
	cursor, fresh, missed, err := s.place(ctx, from)
	if err != nil {
		return from, false
	}
	lookup := func(seqs []uint64) ([]dispatch.Event, bool) { return s.config.Log.Lookup(s.rule.App, seqs) }
	working, stop := context.WithCancel(ctx)
	w := &work{
		sender: s, ctx: working, term: ctx, pump: newPump(limitsOf(&s.rule, s.config), cursor, lookup), sink: sink, advanceTo: missed.To,
		reports: make(chan any, s.rule.Lanes+4), row: parkedRow{store: s.config.Parked, key: s.rule.Cursor()},
	}
	if from.awaited {
		w.lastUsed = time.Now()
	}
	if w.pump.before = from.overlap; from.flying && !fresh {
		w.pump.before = s.overlap(time.Now(), cursor)
	}
	if w.restoreParked(cursor, fresh) != nil {
		stop()
		return from, false
	}
	if missed.To > 0 {
		w.gap.open(&missed, s.rule.App, time.Now())
		if !from.moved {
			w.skip = missed.To
		}
	}
	replay := w.loop()
	flying := w.pump.inFlight() > 0 || time.Now().Before(w.pump.before.until)
	stop()
	w.helpers.Wait()
	s.memory.change(s.rule.App, w.charged, usage{})
	next = s.anew()
	switch {
	case w.idle:
		return begin{after: max(s.rule.After, w.pump.committed), current: true, changed: w.changed, overlap: w.pump.before}, true
	case replay != nil:
		next = begin{after: s.rule.After, moved: true}
		if !w.gap.told(&missed) {
			next.after, next.gap = missed.To, missed.From
		}
		replay.done <- bounded(ctx, func(ctx context.Context) error {
			return s.config.Log.RewindCursor(ctx, s.rule.Cursor(), replay.cursor)
		})
	case w.dropped > next.after:
		next = begin{after: w.dropped}
	}
	next.flying, next.awaited = flying, from.awaited
	return next, false
}

// loop does what there is to do, then waits for a report or for the time the pump asked for. It returns when ctx ends, the rule is
// idle or the cursor is gone, or with a request to replay.
func (w *work) loop() *replay {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		now := time.Now()
		w.act(now)
		w.tally.watch(w.pump, &w.gap)
		w.warnIfExhausted()
		if w.pump.lost {
			return nil
		}
		wait, at := timer.C, w.wake()
		if at.IsZero() {
			at = w.suspendAt()
			if w.idle = !at.IsZero() && !now.Before(at); w.idle {
				return nil
			}
		}
		if at.IsZero() {
			wait = nil
		} else {
			timer.Reset(time.Until(at))
		}
		select {
		case <-w.ctx.Done():
			return nil
		case <-w.changed:
			w.changed = nil
		case <-w.sweeps:
			_, w.advanceTo, _ = w.config.Log.Read(w.rule.App, 0, 0)
			w.changed = nil
		case r := <-w.replays:
			return &r
		case command := <-w.commands:
			command(w)
		case r := <-w.reports:
			w.report(time.Now(), r)
			if w.dropped > 0 || w.stale || w.pump.lost {
				return nil
			}
		case <-wait:
		}
	}
}

// act starts everything that may be started now.
func (w *work) act(now time.Time) {
	w.read(now)
	w.tellGap(now)
	w.retryParked(now)
	for {
		w.charge()
		lane, batch, ok := w.pump.next(now)
		if !ok {
			break
		}
		bytes := flyingBytes(batch)
		w.flying += bytes
		w.helpers.Go(func() {
			stack.Grow()
			w.reports <- sendDone{lane, len(batch), batch[len(batch)-1].Seq, bytes, w.request(batch)}
		})
	}
	if seq, ok := w.pump.commit(now); ok {
		w.commit(seq)
	}
}

// request sends a batch, unless this node has lost its lease. Helper goroutine.
func (w *work) request(batch []dispatch.Event) error {
	if w.config.Holds != nil && !w.config.Holds() {
		return errNoLease
	}
	w.tally.Attempt()
	return w.sink.Send(w.ctx, batch)
}

// commit saves the parked set and then moves the cursor, so that the stored set is never older than the cursor.
func (w *work) commit(seq uint64) {
	k := &w.pump.parking
	var row []byte
	save := k.dirty
	if save {
		row, k.dirty = k.encode(), false
	}
	w.helpers.Go(func() {
		// Not given up when the pass ends: it must not happen after the cursor was moved back.
		err := bounded(w.term, func(ctx context.Context) error {
			if err := w.row.save(ctx, row, save); err != nil {
				return err
			}
			return w.config.Log.SetCursor(ctx, w.rule.Cursor(), seq)
		})
		w.reports <- commitDone{seq, save, err}
	})
}

// wake is when act may have something to do without a report; the zero time if never.
func (w *work) wake() time.Time {
	at := w.pump.wake()
	if w.gap.waits() {
		tell := w.pump.hold.Earliest(w.gap.at, w.pump.inFlight())
		if !tell.IsZero() && (at.IsZero() || tell.Before(at)) {
			at = tell
		}
	}
	return at
}

// report takes in what a helper did.
func (w *work) report(now time.Time, r any) {
	switch r := r.(type) {
	case sendDone:
		w.flying -= r.bytes
		w.onSend(now, r)
	case retryDone:
		w.onRetry(now, r.err)
	case gapDone:
		w.onGapTold(now, r.err)
	case commitDone:
		w.pump.settled(now, r.seq, r.err, w.config.Rand())
		w.pump.parking.dirty = w.pump.parking.dirty || r.saved && r.err != nil
		w.stale = errors.Is(r.err, errRowChanged)
		if errors.Is(r.err, dispatch.ErrNoCursor) {
			w.dropped = r.seq
		}
		if r.err != nil && w.ctx.Err() == nil {
			w.config.Logger.Warn("cannot commit a cursor; retrying",
				"cursor", w.rule.Cursor(), "seq", r.seq, "err", r.err)
		}
	}
}

func (w *work) onSend(now time.Time, r sendDone) {
	if r.err == nil {
		w.pump.sent(now, r.lane)
		w.tally.Accepted(r.n, r.last)
		w.recovered()
		return
	}
	if w.ctx.Err() != nil {
		return // cancelled by us: nobody's fault
	}
	if r.err == errNoLease {
		w.pump.failed(now, r.lane, w.config.Rand()) // the term is about to end
		return
	}
	w.pump.refused(now, r.lane, r.err, w.config.Rand())
	w.complain(now, r.err)
}

// recovered notes that the sink accepted something. It has recovered when there is nothing that it refused last.
func (w *work) recovered() {
	w.paused = false
	if w.pump.failing() || w.gap.failures > 0 {
		return
	}
	w.limp, w.advised = false, false
	if w.complained && len(w.pump.parking.channels) == 0 {
		w.complained = false
		w.config.Logger.Info("target accepts events again", "app", w.rule.App, "rule", w.rule.ID)
		if w.config.Complain != nil {
			w.config.Complain(w.rule.App, w.rule.ID, nil)
		}
	}
}

// complain notes that the sink did not accept something.
func (w *work) complain(now time.Time, err error) {
	w.tally.Failed(now, err)
	log, limped := w.config.Logger, w.limp
	advise := policy.NeedsChange(err) && !w.advised
	w.limp, w.complained, w.advised = true, true, w.advised || advise
	switch pump := w.pump; {
	case pump.hold.Gone && !w.paused:
		w.paused = true
		log.Warn("rule paused because its target answered 410 Gone; its events are retained; to resume now, run innkeeper rules retry",
			"app", w.rule.App, "rule", w.rule.ID, "from", pump.prefix.cursor()+1, "next_attempt", pump.hold.Until)
	case !limped || advise:
		log.Warn("target does not accept events; retrying", "app", w.rule.App, "rule", w.rule.ID, "err", err)
	}
	if !limped && w.config.Complain != nil {
		w.config.Complain(w.rule.App, w.rule.ID, err)
	}
}
