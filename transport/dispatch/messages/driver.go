package messages

import (
	"time"

	"innkeeper/channel"
	"innkeeper/channel/serial"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/health"
	"innkeeper/transport/dispatch/internal/runner"
	"innkeeper/transport/pusher/webhook"
)

// waitingChannelBytes estimates the memory of a channel in a queue.
const waitingChannelBytes = 500

// rule is one version of a rule.
type rule struct {
	*runner.Worker
	cfg        *Config
	app        *app
	source     channel.RuleSources
	key        channel.RuleKey
	start      *ruleStart
	peaks      *timePeaks
	group      *runner.Group
	queue      *queue // guarded by app.mu
	countStore *countStore
	state      dispatch.RuleState // guarded by app.mu
	marker     marker             // guarded by app.mu
	letters    int                // its dead letters in the whole cluster; guarded by app.mu
	resumed    bool               // it has been enabled again, and its backoffs remain to be reset; guarded by app.mu

	overflowed bool // dropped channels have been logged during this outage; belongs to the worker's goroutine
}

// start runs a new version of a rule. previous may be nil. a.mu is held.
//
// The new version takes over the queue immediately. If it seemed to have nothing to deliver even briefly, the app's other rules would advance
// the stored positions past its messages.
func (e *Engine) start(a *app, w *runner.Worker, previous *rule) *rule {
	r := &rule{Worker: w, cfg: &e.cfg, peaks: &e.peaks, countStore: e.countStore, group: e.group, app: a, source: channel.SourceHistory, key: keyOf(&w.Rule)}
	l := limits{
		lanes: w.Rule.Lanes, batch: w.Rule.Batch, channels: waitingChannelsMax, timeout: w.Rule.Timeout, linger: w.Rule.Linger,
		deadline: w.Rule.Deadline(), takeover: health.TakeoverDelay(w.Rule.Timeout, e.cfg.LeaseTTL),
	}
	if w.Rule.Source == dispatch.SourceChannelOccupancy {
		r.source, l.debounce = channel.SourceOccupancy, e.cfg.Debounce
	}
	l.canSpill = r.source == channel.SourceHistory && e.cfg.Backlog != nil
	r.start, r.queue = newRuleStart(), newQueue(l)
	var predecessor *runner.Worker
	inherited := previous != nil && previous.Rule.Source == w.Rule.Source
	if inherited {
		r.queue, predecessor = previous.queue, previous.Worker
		r.letters = previous.letters
		// This precedes any publish, which would begin the channel at a later position.
		r.readmitExcluded()
		r.marker.restore = previous.marker.restore // its marker may be in the queue
		r.queue.lost = r.queue.lost || needsMarker(&previous.Rule, &w.Rule)
		if previous.Rule.Since == w.Rule.Since {
			r.start = previous.start // Since may have been ahead of the clock then; see SinceOf
		}
	}
	reconfigure := inherited
	w.Start(e.group, predecessor, func(s *runner.Session) (idle bool) {
		if reconfigure { // the predecessor's last results are in
			a.mu.Lock()
			r.queue.reconfigure(time.Now(), l)
			r.readmitExcluded() // the predecessor may have excluded them only now
			excluded := r.dropExcluded()
			a.mu.Unlock()
			for _, name := range excluded {
				e.catchUp(w.Rule.App, a, name)
			}
			reconfigure = false
		}
		return s.Run(&driver{r, s})
	})
	if inherited {
		r.queue.limits.takeover = l.takeover
		w.Wake()
	}
	return r
}

// dropExcluded removes the channels that a narrowed rule no longer selects, and returns those whose stored positions it may have held back.
// The response to the change reports their events as dropped, and nothing would correct counts that follow the gap marker of an occupancy rule.
// No job is in flight, and a.mu is held.
func (r *rule) dropExcluded() (released []string) {
	for name, e := range r.queue.entries {
		if name == allChannels || r.watches(r.source, name) {
			continue
		}
		if r.source == channel.SourceHistory {
			r.queue.exclude(time.Now(), e)
			released = append(released, name)
		} else {
			r.queue.remove(name)
		}
	}
	return released
}

// readmitExcluded continues the channels that an earlier version of the rule has excluded, and this one selects. a.mu is held.
func (r *rule) readmitExcluded() {
	r.queue.readmit(time.Now(), func(name string) bool { return r.watches(r.source, name) })
	r.app.spilledTo = serial.Max(r.app.spilledTo, r.queue.spilledTo)
}

// watches reports whether the rule delivers one of some sources for a channel of its app.
func (r *rule) watches(sources channel.RuleSources, name string) bool {
	return r.source&sources != 0 && Selects(&r.Rule, name)
}

// Selects reports whether a message, presence or occupancy rule selects a channel of its app.
func Selects(r *dispatch.Rule, name string) bool {
	if r.Format == dispatch.Pusher && r.Source == dispatch.SourceChannelOccupancy && !r.Pusher.Wants(webhook.SubscriptionCount, name) {
		return false
	}
	if deliversClientEvents(r) && !r.Pusher.Wants(webhook.ClientEvent, name) {
		return false
	}
	return r.Channels == nil || r.Channels.MatchString(name)
}

// deliversClientEvents reports whether a rule is that of Pusher's client_event webhook.
func deliversClientEvents(r *dispatch.Rule) bool {
	events := r.Pusher.Events
	return r.Format == dispatch.Pusher && r.Source != dispatch.SourceChannelOccupancy && events.Has(webhook.ClientEvent) && !events.Has(webhook.CacheMiss)
}

// driver starts the jobs of a rule's queue, and passes their results back.
type driver struct {
	*rule
	session *runner.Session
}

// Step implements runner.Driver.
func (d *driver) Step(now time.Time, _ bool) runner.Next {
	q := d.queue
	d.app.mu.Lock()
	if len(q.inherited) > 0 {
		d.app.mu.Unlock() // the host waits for this lock, so it is not held while the partition log is read
		wait := d.Predecessor().Wait
		d.app.mu.Lock()
		q.delayInherited(now, wait)
	}
	q.scheduler.Throttled, _ = d.session.SetWaitingBytes(waitingChannelBytes * len(q.entries))
	if d.isDisabled() {
		d.app.mu.Unlock()
		return runner.Next{Idle: true}
	}
	if d.resumed {
		d.resumed = false
		q.resetBackoff(now)
		d.countStore.wake(d.Rule.App) // the rule may owe a marker
	}
	for b := q.next(now); b != nil; b = q.next(now) {
		j := &job{driver: d, batch: b, until: now.Add(min(d.cfg.LeaseTTL-d.Rule.Timeout, d.Rule.Timeout/3))}
		d.session.Touch(now)
		d.session.Go(j.run, func(now time.Time, err error) { d.finish(now, b, err) })
	}
	d.refillLater()
	deadline, dropped, lost := q.deadline(), q.dropped, q.lost
	q.dropped = 0
	timing := q.scheduler.Timing()
	d.app.mu.Unlock()
	deadline = health.Sooner(deadline, d.session.RecordSlowRequests(now, timing))
	if lost {
		d.countStore.wake(d.Rule.App)
	}
	if dropped > 0 {
		d.reportDropped(dropped)
	}
	return runner.Next{Deadline: deadline, Idle: true}
}

func (d *driver) reportDropped(channels int) {
	d.CountLost(uint64(channels))
	if !d.overflowed {
		d.Warn("too many channels are waiting for a target; dropping the events of the longest-waiting channels", "channels_max", waitingChannelsMax)
	}
	d.overflowed = true
}

// finish processes the result of a job. err is the error of its last request.
func (d *driver) finish(now time.Time, b *batch, err error) {
	a, q := d.app, d.queue
	var counted []*task
	a.counting.Lock()
	a.mu.Lock()
	verdict := q.done(now, b, err, d.cfg.Rand())
	pause, isolated := q.scheduler.Target.Pause, q.parked > 0 || q.scheduler.Failing()
	for _, t := range b.tasks {
		a.forget(t.channel)
		switch {
		case !t.complete && d.session.Ctx.Err() != nil: // the next version of the rule continues
			q.inherited = append(q.inherited, t.channel)
		case !t.complete:
		case t.channel == allChannels:
			d.marker.accepted = true
			d.countStore.wake(d.Rule.App)
		case d.source != channel.SourceOccupancy:
		case q.owns(t.channel) && a.delivered(d.source, t.channel):
			a.finals.accept(t.channel)
			counted = append(counted, t)
		}
	}
	a.mu.Unlock()
	for _, t := range counted {
		d.cfg.Source.Counted(t.part, t.epoch, d.Rule.App, t.channel, t.counts)
	}
	a.counting.Unlock()

	switch {
	case verdict.Explained:
		d.CountFailure(now, err)
		if verdict.NewlyParked {
			d.Warn("channel parked: the target rejects its events but accepts others; see innkeeper rules parked", "channel", verdict.Culprit.Name, "err", err)
		}
	case err != nil:
		d.session.ReportFailure(now, err, pause)
	case len(b.accepted) > 0:
		recovered := d.session.ReportSuccess(false, isolated)
		d.overflowed = d.overflowed && !recovered
	}
}
