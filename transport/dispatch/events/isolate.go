package events

import (
	"slices"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/policy"
	"innkeeper/transport/dispatch/target"
)

// This file has the part of the pump that finds the channel whose event makes a target reject a batch, and parks it.

// rejectionsBeforeSplit is how often a batch is rejected unchanged before the lane looks for the cause in its events.
const rejectionsBeforeSplit = 3

// outliersBeforeSplit is how often a lane fails while others succeed before its errors count as rejections, whatever their class.
const outliersBeforeSplit = 3

// streakMax is how many channels a lane parks in a row before it needs new evidence that the target works.
const streakMax = 16

// ordered reports whether the rule promises a total order. Then a parked event blocks all later ones, and is parked only so that an
// operator can see and skip it.
func (p *pump) ordered() bool { return len(p.lanes) == 1 }

// failsAlone records a failure that is not a rejection, and reports whether to treat it as one. No list of a system's errors is complete, so
// without this rule one event with an unforeseen error would block its lane, and then the whole rule.
func (p *pump) failsAlone(l *lane, err error) bool {
	if !policy.MayBeContent(err) {
		return false
	}
	if l.failures > 1 && p.accepts > l.seen {
		l.outliers++
	}
	l.seen = p.accepts
	return l.outliers >= outliersBeforeSplit
}

// isolate handles a rejected batch. It bisects the batch until one channel remains, and parks that channel.
func (p *pump) isolate(now time.Time, l *lane, err error, jitter float64) {
	if l.suspects == 0 {
		if l.rejections++; l.rejections == 1 {
			l.accepts = p.accepts
		}
		if l.rejections < rejectionsBeforeSplit {
			return
		}
	}
	targetWorks := p.accepts > l.accepts
	soon := now // both bisecting and parking take a bounded number of steps, so they need no growing backoff
	if !targetWorks {
		soon = now.Add(policy.Backoff(min(l.failures, rejectionsBeforeSplit), jitter))
	}
	batch, ok := p.decode(l.queue[:l.tried])
	if !ok {
		return
	}
	name, found := p.culprit(batch, err)
	switch {
	case !found:
		l.suspects, l.tried, l.ready = l.tried, 0, soon
	case !p.parking.admits(targetWorks):
		p.probe(l, jitter)
	default:
		p.park(now, l, name, err, jitter)
		l.ready, l.tried = soon, 0
		l.streak++
		switch {
		case p.ordered() || len(l.queue) == 0 || targetWorks && l.streak >= streakMax:
			l.failures, l.rejections, l.suspects, l.streak, l.outliers = 0, 0, 0, 0, 0
		case targetWorks: // rejected channels often come in runs, so try the next event alone
			l.failures, l.suspects = 0, 1
		default:
			p.probe(l, jitter)
		}
	}
}

// culprit returns the channel that caused the rejection of a batch, if that is known.
func (p *pump) culprit(batch []dispatch.Event, err error) (name string, found bool) {
	if p.ordered() {
		return batch[0].Channel, len(batch) == 1
	}
	if record := target.Classify(err).Record; record != nil {
		name = record.Channel
		return name, slices.ContainsFunc(batch, func(e dispatch.Event) bool { return e.Channel == name })
	}
	name = batch[0].Channel
	return name, !slices.ContainsFunc(batch, func(e dispatch.Event) bool { return e.Channel != name })
}

// park moves a channel's events out of its lane.
func (p *pump) park(now time.Time, l *lane, name string, err error, jitter float64) {
	c := &parkedChannel{
		name: name, sinceMs: now.UnixMilli(), accepts: l.accepts, batch: 1, failures: rejectionsBeforeSplit, lastError: err.Error(),
		ready: now.Add(policy.Backoff(rejectionsBeforeSplit, jitter)), unclassified: !policy.IsRejection(err),
	}
	if l.streak > 0 {
		c.accepts = p.accepts
	}
	queued, ok := p.decode(l.queue)
	if !ok {
		return
	}
	var rest []uint64
	for i, e := range queued {
		if e.Channel == name && (i == 0 || !p.ordered()) {
			c.events = append(c.events, e)
		} else {
			rest = append(rest, e.Seq)
		}
	}
	l.queue = rest
	if l.clear.After(p.parking.clear) {
		p.parking.clear = l.clear
	}
	p.parking.add(c)
}

// probe makes the lane's next request a single event of another channel, to find out whether the target accepts anything. It alternates
// between the newest channel and a random one, so that a run of rejected channels cannot hide the others.
func (p *pump) probe(l *lane, jitter float64) {
	queued, ok := p.decode(l.queue)
	if !ok {
		return
	}
	pick := len(l.queue) - 1
	if l.failures%2 == 0 {
		pick = int(jitter * float64(len(l.queue)))
	}
	name := queued[pick].Channel
	first := slices.IndexFunc(queued, func(e dispatch.Event) bool { return e.Channel == name })
	copy(l.queue[1:], l.queue[:first])
	l.queue[0], l.tried, l.suspects, l.reordered = queued[first].Seq, 0, 1, true
}

// wakeProbes ends the backoff of lanes that were waiting to learn whether the target accepts anything.
func (p *pump) wakeProbes(now time.Time) {
	for i := range p.lanes {
		if l := &p.lanes[i]; l.suspects > 0 && l.accepts == p.accepts-1 && l.ready.After(now) {
			l.ready = now
		}
	}
}

// divert adds an event to the parked set if its channel is parked.
func (p *pump) divert(e *dispatch.Event) bool {
	c := p.parking.byName[e.Channel]
	if c == nil || p.ordered() {
		return false
	}
	c.events = append(c.events, *e)
	p.parking.store(c, p.prefix.finish)
	return true
}

// nextRetry returns the retry of a parked channel that is due, or nil. It is in flight until retried is called.
func (p *pump) nextRetry(now time.Time) *parkedRetry {
	c, at := p.parking.due()
	if c == nil || now.Before(at) || p.saturated() || !p.hold.Allows(now, p.inFlight()) {
		return nil
	}
	return p.parking.begin(c, p.batch.Current)
}

// retried handles the result of a retry. It returns true if a failure confirms that the channel is the cause.
func (p *pump) retried(now time.Time, err error, jitter float64) (confirms bool) {
	c := p.parking.flying.channel
	if err == nil {
		if !p.parking.flying.silent {
			p.accepted(now, !c.confirmed)
		}
		p.parking.delivered(now, p.prefix.finish)
		p.delivered = true
		return false
	}
	accepts := p.accepts
	if p.ordered() {
		accepts = 0
	}
	confirms = p.parking.failed(now, err, accepts, jitter)
	p.hold.Refused(now, err, policy.MaxEventPause)
	p.parking.store(c, p.prefix.finish)
	return confirms
}

// hurry ends every backoff and every pause that the target asked for.
func (p *pump) hurry(now time.Time) {
	p.hold = policy.Breaker{}
	p.wakeLanes(now)
	for _, c := range p.parking.channels {
		p.parking.hurry(now, c)
	}
}
