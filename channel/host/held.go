package host

import (
	"slices"
	"time"

	"innkeeper/channel"
)

// heldFor is how long a request waits for the disk. Gateways give up after 10 s, part of which may have passed already, and a request that has
// failed for the client must not take effect later.
const heldFor = 5 * time.Second

// refusable reports whether an input that waits for the disk may be refused. Registrations must never be lost, and a query whose page was read
// is answered.
func refusable(in *channel.Input) bool {
	return in.Request() != nil && (in.Page == nil || in.Kind == channel.InPublish)
}

// connection returns the ID of the connection whose order of requests must be kept, or "".
func connection(in *channel.Input) string {
	switch in.Kind {
	case channel.InPublish:
		return in.Publish.ConnID
	case channel.InPresence:
		return in.Presence.ConnID
	}
	return ""
}

// hold queues inputs until a read has finished. While reads fail, it returns the requests beyond channel.MaxPending instead.
func (d *stored) hold(now time.Duration, batch []channel.Input) (tooMany []channel.Input) {
	asked := 0
	for i := range d.held {
		if d.pause > 0 && refusable(&d.held[i]) {
			asked++
		}
	}
	for _, in := range batch {
		if in.QueuedAt = now; d.pause > 0 && refusable(&in) {
			if asked++; asked > channel.MaxPending {
				tooMany = append(tooMany, in)
				continue
			}
		}
		d.held = append(d.held, in)
	}
	return tooMany
}

// waiting returns the queued inputs, without an edit whose message is being read.
func (d *stored) waiting() []channel.Input {
	if d.busy && !d.cold && len(d.held) > 0 {
		return d.held[1:]
	}
	return d.held
}

// overdueAt returns when the first request will have waited for heldFor, or 0 if there is none.
func (d *stored) overdueAt() time.Duration {
	list := d.waiting()
	i := slices.IndexFunc(list, func(in channel.Input) bool { return refusable(&in) })
	if i < 0 {
		return 0
	}
	return list[i].QueuedAt + heldFor
}

// overdue removes the requests that have waited for heldFor, and the later ones of the same connections. Otherwise a retry of the first would
// be ordered after them.
func (d *stored) overdue(now time.Duration) (late []channel.Input) {
	if at := d.overdueAt(); at == 0 || now < at {
		return nil
	}
	list, conns := d.waiting(), map[string]bool{}
	left := slices.DeleteFunc(list, func(in channel.Input) bool {
		conn := connection(&in)
		if !refusable(&in) || now < in.QueuedAt+heldFor && !conns[conn] {
			return false
		}
		conns[conn] = conn != ""
		late = append(late, in)
		return true
	})
	d.held = d.held[:len(d.held)-len(list)+len(left)]
	return late
}

// futileReads removes the queued reads of history while the messages are only on nodes that are down. A gateway sends a partition few
// reads at a time, so the others would otherwise time out in its queue, and report overload.
func (d *stored) futileReads() (reads []channel.Input) {
	if !d.copiesDown() {
		return nil
	}
	var kept []channel.Input
	for _, in := range d.held {
		if isRead := in.Kind == channel.InHistory || in.Kind == channel.InLookup; isRead && refusable(&in) {
			reads = append(reads, in)
		} else {
			kept = append(kept, in)
		}
	}
	d.held = kept
	return reads
}

// heldUntil returns when a request that waits for the disk must be refused, or 0.
func (a *activation) heldUntil() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.disk.overdueAt()
}

// turnDown refuses requests because the disk cannot be read. a.mu is not held.
func (a *activation) turnDown(list []channel.Input) {
	p := a.term.partition
	for i := range list {
		p.host.refuse(p.host.roster.Load().id(list[i].From), p.id, a.term.epoch, list[i].Request(), a.disk.refusal())
	}
}
