package channel

import (
	"slices"
	"time"

	"innkeeper/channel/frame"
)

// heldFor is for how long a request waits for the disk. Gateways give it up after 10 s, and may have had it for a while before it came here:
// what a client was told has failed must not be done later.
const heldFor = 5 * time.Second

// refusable says whether an input that waits for the disk may be refused. What gateways hold must never be lost, and a question for which the
// disk was read is answered.
func (in *Input) refusable() bool {
	return in.Request() != nil && (in.Page == nil || in.Kind == InPublish)
}

// connection is whose request it is, where the order of a client's requests counts; "" for others.
func (in *Input) connection() string {
	switch in.Kind {
	case InPublish:
		return in.Publish.ConnID
	case InPresence:
		return in.Presence.ConnID
	}
	return ""
}

// hold keeps inputs until something was read. While that fails, no more than MaxPending requests wait: those beyond are returned.
func (d *stored) hold(now time.Duration, batch []Input) (tooMany []Input) {
	asked := 0
	for i := range d.held {
		if d.pause > 0 && d.held[i].refusable() {
			asked++
		}
	}
	for _, in := range batch {
		if in.QueuedAt = now; d.pause > 0 && in.refusable() {
			if asked++; asked > MaxPending {
				tooMany = append(tooMany, in)
				continue
			}
		}
		d.held = append(d.held, in)
	}
	return tooMany
}

// waiting is what is held, without the change of an old message that is being read.
func (d *stored) waiting() []Input {
	if d.busy && !d.cold && len(d.held) > 0 {
		return d.held[1:]
	}
	return d.held
}

// overdueAt is when the first request has waited for heldFor; 0 when none waits.
func (d *stored) overdueAt() time.Duration {
	list := d.waiting()
	i := slices.IndexFunc(list, func(in Input) bool { return in.refusable() })
	if i < 0 {
		return 0
	}
	return list[i].QueuedAt + heldFor
}

// overdue takes out the requests that have waited for heldFor, and what their connections asked for after that: a client that does not hear of
// the refusal repeats the first one, which would come behind the others.
func (d *stored) overdue(now time.Duration) (late []Input) {
	if at := d.overdueAt(); at == 0 || now < at {
		return nil
	}
	list, conns := d.waiting(), map[string]bool{}
	left := slices.DeleteFunc(list, func(in Input) bool {
		conn := in.connection()
		if !in.refusable() || now < in.QueuedAt+heldFor && !conns[conn] {
			return false
		}
		conns[conn] = conn != ""
		late = append(late, in)
		return true
	})
	d.held = d.held[:len(d.held)-len(list)+len(left)]
	return late
}

// heldUntil is when a request that waits for the disk is to be refused; 0 when none waits.
func (a *activation) heldUntil() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.disk.overdueAt()
}

// turnDown refuses requests for which the disk cannot be read. a.mu is not held.
func (a *activation) turnDown(list []Input) {
	p := a.tenure.partition
	for i := range list {
		why := a.disk.refusal() // gateways repeat reads that are refused with it
		if why == frame.Busy && list[i].Kind == InPublish {
			why = frame.StoreUnavailable
		}
		p.host.refuse(p.host.roster.Load().id(list[i].From), p.id, a.tenure.epoch, list[i].Request(), why)
	}
}
