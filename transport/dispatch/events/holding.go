package events

import (
	"slices"
	"sort"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/health"
)

// holding is the part of the queue that keeps events back until the other rule of their receiver has delivered earlier ones; see pair.
type holding struct {
	side     *side      // nil if the rule shares no receiver
	channels []*channel // whose first event was out of turn, in the order in which that was found
	due      time.Time  // when one of them may be sent without a change of the other rule; may be zero
	probe    *channel   // it may make one attempt out of turn; nil if there is none
	probedAt time.Time
}

// publishHead passes the first event of a channel to the other rule.
func (q *queue) publishHead(now time.Time, c *channel) {
	switch s := q.holding.side; {
	case s == nil:
	case c.size() == 0:
		s.setHead(now, c.Name, 0, false, false)
	default:
		s.setHead(now, c.Name, c.seqAt(0), c.Failures() > 0, c.rejected)
	}
}

// sendable returns how many of a channel's own events may be sent now, and the turn that decides it.
func (q *queue) sendable(now time.Time, c *channel) (n int, t turn) {
	if q.holding.side == nil || c.size() == 0 || c.Solo {
		return c.size(), t
	}
	c.heldSince = health.Sooner(c.heldSince, now)
	t = q.holding.side.turn(c.Name, c.seqAt(c.size()-1), c.heldSince)
	n = sort.Search(c.size(), func(i int) bool { return c.seqAt(i) > t.upTo })
	switch {
	case n > 0:
		c.heldSince = time.Time{}
	case !t.overtakeAt.IsZero() && !now.Before(t.overtakeAt):
		n = c.size()
	case q.holding.probe == c:
		n = 1
	case t.rejected && q.first(c).Kind == dispatch.Occupied: // the receiver may reject the members of a channel that it does not know yet
		n = 1
	}
	return n, t
}

// hold takes a channel out of the scheduler until release finds that its turn has come.
func (q *queue) hold(c *channel) {
	q.scheduler.Withdraw(&c.Channel)
	if !c.held {
		c.held, q.holding.channels = true, append(q.holding.channels, c)
	}
}

// release enqueues the held channels whose turn has come, and finds the time at which that is next due.
func (q *queue) release(now time.Time) {
	h := &q.holding
	h.due = time.Time{}
	var ready []*channel
	var unproven *channel
	for _, c := range h.channels {
		n, t := q.sendable(now, c)
		if n > 0 || c.size() == 0 {
			c.held, ready = false, append(ready, c)
			continue
		}
		h.due = health.Sooner(h.due, t.overtakeAt)
		if t.unproven && unproven == nil && !c.busy {
			unproven = c
		}
	}
	h.channels = slices.DeleteFunc(h.channels, func(c *channel) bool { return !c.held })
	for _, c := range ready {
		if q.channels[c.Name] == c {
			q.enqueue(now, c)
		}
	}
	if unproven != nil && h.probe == nil {
		q.scheduleProbe(now, unproven)
	}
}

// scheduleProbe lets a held channel make one attempt if that is due. A receiver that rejects the other rule's events looks like an outage
// until it accepts something.
func (q *queue) scheduleProbe(now time.Time, c *channel) {
	h := &q.holding
	at := h.side.probeAt(now, health.Later(h.probedAt, c.heldSince))
	if at.IsZero() || now.Before(at) {
		h.due = health.Sooner(h.due, at)
		return
	}
	h.channels = slices.DeleteFunc(h.channels, func(other *channel) bool { return other == c })
	h.probe, h.probedAt, c.held = c, now, false
	q.enqueue(now, c)
	q.scheduler.Expedite(now, &c.Channel)
}

// recordTurn passes the result of a request to the other rule, and ends a probe.
func (q *queue) recordTurn(now time.Time, r *request, err error) {
	h := &q.holding
	if h.side == nil {
		return
	}
	for _, p := range r.Parts {
		c := q.channels[p.Channel.Name]
		c.rejected = err != nil && health.Rejects(err)
		if h.probe == c {
			h.probe = nil
		}
	}
	if sent := r.skip == nil || !r.skip.silent; sent {
		h.side.record(now, r.SentAt(), err)
	}
}
