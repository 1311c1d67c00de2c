package events

import (
	"slices"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/health"
	"innkeeper/transport/dispatch/target"
)

// This file has the part of the queue that finds the channel whose event makes a target reject a batch, and parks it.

// rejectionsBeforeSplit is how often a batch is rejected unchanged before the lane looks for the cause in its events.
const rejectionsBeforeSplit = 3

// streakMax is how many channels a lane parks in a row before it needs new evidence that the target works.
const streakMax = 16

// ordered reports whether the rule promises a total order. Then a parked event blocks all later ones, and is parked only so that an
// operator can see and skip it.
func (q *queue) ordered() bool { return len(q.lanes) == 1 }

// isolate handles a rejected batch. It bisects the batch until one channel remains, and parks that channel.
func (q *queue) isolate(now time.Time, l *lane, err error, targetWorks bool, jitter float64) {
	soon := now // both bisecting and parking take a bounded number of steps, so they need no growing backoff
	if !targetWorks {
		soon = now.Add(health.Delay(min(l.backoff.Failures, rejectionsBeforeSplit), jitter))
	}
	batch, ok := q.decode(l.seqs[:l.retry])
	if !ok {
		return
	}
	name, found := q.culprit(batch, err)
	switch {
	case !found && l.streak > 0: // rejected channels often come in runs, so try the next event alone
		l.bisecting, l.retry, l.backoff.Until, l.sampling = 1, 0, soon, true
	case !found:
		l.bisecting, l.retry, l.backoff.Until = l.retry, 0, soon
	case !q.parking.admits(targetWorks):
		q.scheduleProbe(l)
	default:
		q.park(now, l, name, err, jitter)
		l.backoff.Until, l.retry = soon, 0
		l.streak++
		switch {
		case q.ordered() || len(l.seqs) == 0:
			l.backoff.Failures, l.suspect, l.bisecting, l.streak, l.sampling = 0, health.Suspect{}, 0, 0, false
			q.updateErratic()
		case targetWorks && l.streak >= streakMax:
			l.backoff.Failures, l.streak = 0, 0
			q.target.DiscardEvidence(&l.suspect)
			q.scheduleProbe(l)
		case targetWorks && q.triesFullBatch(l, err):
			l.backoff.Failures, l.bisecting, l.sampling = 0, 0, false
		case targetWorks:
			l.backoff.Failures, l.bisecting, l.sampling = 0, 1, true
		default:
			q.scheduleProbe(l)
		}
	}
}

// triesFullBatch reports whether a lane that has just parked a channel continues with a full batch. A target that fails at random accepts one
// as often as a single event. For any other target, it would double the requests for a long run of rejected channels.
func (q *queue) triesFullBatch(l *lane, err error) bool {
	if health.TooLarge(err) || health.TimedOut(err) { // the batch would have to shrink again, step by step
		return false
	}
	const shortRun = 2
	return l.streak <= shortRun || q.erratic
}

// updateErratic ends the assumption that the target fails at random if no lane is being rejected.
func (q *queue) updateErratic() {
	q.erratic = q.erratic && slices.ContainsFunc(q.lanes, func(l lane) bool { return l.suspect.Rejections > 0 })
}

// culprit returns the channel that caused the rejection of a batch, if that is known.
func (q *queue) culprit(batch []dispatch.Event, err error) (name string, found bool) {
	if q.ordered() {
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
func (q *queue) park(now time.Time, l *lane, name string, err error, jitter float64) {
	c := &parkedChannel{name: name, sinceMs: now.UnixMilli(), suspect: l.suspect, batch: 1, lastError: err.Error()}
	c.backoff.Failures = rejectionsBeforeSplit - 1
	c.backoff.Fail(now, jitter)
	if l.streak > 0 {
		q.target.DiscardEvidence(&c.suspect)
	}
	queued, ok := q.decode(l.seqs)
	if !ok {
		return
	}
	l.seqs = nil
	for i, e := range queued {
		if e.Channel == name && (i == 0 || !q.ordered()) {
			c.events = append(c.events, e)
		} else {
			l.seqs = append(l.seqs, e.Seq)
		}
	}
	q.parking.takeover = health.Later(q.parking.takeover, l.takeover)
	q.parking.add(c)
}

// scheduleProbe makes the lane's next request a single event, to find out whether the target accepts anything.
func (q *queue) scheduleProbe(l *lane) {
	l.retry, l.bisecting, l.probing, l.sampling = 0, 1, true, true
	for _, name := range q.channelsOf(l) {
		q.probeEarly(l, name)
	}
}

// probeEarly shortens the backoff of a probing lane if one of its channels need not wait for it.
func (q *queue) probeEarly(l *lane, channel string) {
	if at, ok := q.target.Prober.Early(channel); ok && len(q.parking.channels) < parkedChannelsMax {
		l.backoff.Expedite(at)
	}
}

// beginProbe moves the first event of the chosen channel to the front of the lane.
func (q *queue) beginProbe(l *lane) {
	names := q.channelsOf(l)
	if len(names) == 0 {
		return
	}
	name := q.target.Prober.Choose(names)
	first := slices.Index(names, name)
	seq := l.seqs[first]
	copy(l.seqs[1:], l.seqs[:first])
	l.seqs[0], l.probing, l.reordered = seq, false, true
}

// channelsOf returns the channel of each event in a lane, or nil if the queue is lost.
func (q *queue) channelsOf(l *lane) (names []string) {
	if queued, ok := q.decode(l.seqs); ok {
		for i := range queued {
			names = append(names, queued[i].Channel)
		}
	}
	return names
}

// divert adds an event to the parked set if its channel is parked.
func (q *queue) divert(e *dispatch.Event) bool {
	c := q.parking.byName[e.Channel]
	if c == nil || q.ordered() {
		return false
	}
	c.events = append(c.events, *e)
	q.parking.store(c, q.prefix.finish)
	return true
}

// nextRetry returns the retry of a parked channel that is due, or nil. It is in flight until retryAccepted or retryFailed is called.
func (q *queue) nextRetry(now time.Time) *parkedRetry {
	c, at := q.parking.due()
	if c == nil || now.Before(at) || q.saturated() || !q.target.Pause.Allows(now, q.inFlight()) {
		return nil
	}
	return q.parking.begin(now, c, q.target.Events.Current)
}

func (q *queue) retryAccepted(now time.Time) {
	if retry := q.parking.inFlight; !retry.silent {
		q.erratic = true
		q.accepted(now, q.request(retry.size(), now.Sub(retry.sentAt)), !retry.channel.confirmed)
	}
	q.parking.delivered(now, q.prefix.finish)
	q.delivered = true
}

// retryAcceptedPart is retryAccepted for the first n events of a failed retry. The others stay in flight until retryFailed is called.
func (q *queue) retryAcceptedPart(now time.Time, n int) {
	part, rest := *q.parking.inFlight, *q.parking.inFlight
	part.events, rest.events = part.events[:n], rest.events[n:]
	q.parking.inFlight = &part
	q.retryAccepted(now)
	q.parking.inFlight = &rest
}

// retryFailed schedules the next attempt of a parked channel. It reports whether the channel is known to have caused this failure.
func (q *queue) retryFailed(now time.Time, err error, jitter float64) (blamed bool) {
	retry := q.parking.inFlight
	c := retry.channel
	q.target.Failed(now, &c.backoff, q.request(retry.size(), 0), err, jitter)
	blame := q.target.Blame(&c.suspect, err)
	if q.ordered() { // no other request can show that the target works
		blame = min(blame, health.Suspected)
	}
	blamed = q.parking.failed(now, err, blame, jitter)
	q.parking.store(c, q.prefix.finish)
	return blamed
}
