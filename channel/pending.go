package channel

import (
	"slices"

	"innkeeper/actor/std/tokenbucket"
	"innkeeper/channel/frame"
)

// Publishes and presence changes can wait for a lease, for a fencing token (fence.go), or for a permit to open the channel.

// MaxPending bounds the requests of one channel that wait for the same reason.
const MaxPending = 256

// pendingAdmission is the state of a closed channel that has requested a permit.
type pendingAdmission struct {
	requests []Input
}

// postpone queues or refuses a request that cannot be served yet, and reports whether it did.
func (x *stepper) postpone(in *Input) bool {
	s := x.s
	switch {
	case s.occupancy.Restoring():
		return false
	case !x.now.Leased:
		// If it were refused, a later request of the same client could arrive with the lease and overtake its retry.
		if x.enqueue(&s.needExtras().unleased, in) {
			x.settle()
		}
	case in.Kind == InPublish && x.mustAwaitFence(in.Publish):
		x.awaitFence(in)
	case !x.opensNothing(in) && !s.occupancy.Metered() && x.gated():
		x.requestPermit()
		x.enqueue(&s.extras.admission.requests, in)
	default: // last, so that a channel without a permit gets no job
		lacksJob := x.requestJobs(in)
		if lacksJob {
			x.awaitFence(in)
		}
		return lacksJob
	}
	return true
}

// enqueue appends a request to a queue, or refuses it if the queue is full.
func (x *stepper) enqueue(queue *[]Input, in *Input) bool {
	if len(*queue) >= MaxPending {
		x.refuse(in, frame.Busy)
		return false
	}
	*queue = append(*queue, *in)
	return true
}

// gated reports whether the channel needs a permit to open.
func (x *stepper) gated() bool {
	return x.now.Gated && !x.s.profile.Meta && !x.s.occupancy.AwaitsClients(&x.occupancy)
}

// requestPermit opens a closed channel that needs no permit, and otherwise requests one. It reports whether the channel must wait.
func (x *stepper) requestPermit() bool {
	switch s := x.s; {
	case s.extras.awaitsPermit():
	case x.gated():
		s.needExtras().admission = &pendingAdmission{}
		x.effects = append(x.effects, Effect{Kind: RequestPermit})
	default:
		s.occupancy.Open()
		return false
	}
	return true
}

// applyPermit serves or refuses the requests and attachments that have waited for a permit.
func (x *stepper) applyPermit(refusal frame.Refusal) {
	s, t := x.s, &x.s.occupancy
	if !s.extras.awaitsPermit() {
		return
	}
	requests := s.extras.admission.requests
	s.extras.admission = nil
	if refusal == frame.Accepted || t.Metered() {
		if t.Attached() || len(requests) > 0 {
			t.Touch(&x.occupancy)
		}
		x.applyAll(requests)
		return
	}
	for i := range requests {
		x.refuse(&requests[i], refusal)
	}
	t.DropAll(&x.occupancy, func(to Gateway, version uint64) {
		x.send(to, &frame.Refused{App: s.App(), Name: s.name, Version: version, Why: refusal})
	})
}

// cancelPresence cancels a gateway's waiting presence changes that have become obsolete. Those of ended connections are emptied,
// because nothing would remove their members. With all, the gateway is dead or has a new session, in which it repeats what still applies.
func (e *extras) cancelPresence(from Gateway, all bool, holds []frame.Hold) {
	cancel := func(queue []Input) []Input {
		queue = slices.DeleteFunc(queue, func(in Input) bool { return all && in.Kind == InPresence && in.From == from })
		for i := range queue {
			in := &queue[i]
			if c := in.Presence; in.Kind == InPresence && in.From == from &&
				slices.ContainsFunc(holds, func(h frame.Hold) bool { return h.State == frame.HoldOver && h.ConnID == c.ConnID }) {
				in.Presence = &frame.PresenceChange{App: c.App, Name: c.Name, Req: c.Req, ConnID: c.ConnID}
			}
		}
		return queue
	}
	if e.awaitsLease() {
		e.unleased = cancel(e.unleased)
	}
	if e.awaitsPermit() {
		e.admission.requests = cancel(e.admission.requests)
	}
}

// withinRate takes n messages from the channel's token bucket, which holds one second's worth.
func (x *stepper) withinRate(n int, priority bool) bool {
	limit := float64(x.s.profile.MessageRate)
	if limit == 0 {
		if x.s.extras != nil {
			x.s.extras.rate = nil
		}
		return true
	}
	e := x.s.needExtras()
	if e.rate == nil {
		e.rate = &tokenbucket.Bucket{}
	}
	_, ok := e.rate.Take(x.now.Since, n, limit, tokenbucket.Size(limit, priority))
	return ok
}
