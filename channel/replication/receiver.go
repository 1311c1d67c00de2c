package replication

import (
	"time"

	"innkeeper/channel/frame"
)

// expireEvery is how often expired publishes are removed from replicas.
const expireEvery = 15 * time.Second

// receiver is the replica's side of replication: it stores what the owner sends and confirms it.
type receiver struct {
	env      *env
	current  *localReplica // nil if this node has no replica
	incoming *localReplica // replaces current when it is complete

	reportDue bool // a new owner is waiting for the offsets of current
	expiring  bool // a Tick is scheduled to expire current
	expireAt  time.Duration
}

// find returns the replica that a stream writes to, or nil.
func (r *receiver) find(from frame.GatewayID, l label) *localReplica {
	switch {
	case r.incoming.accepts(from, l):
		return r.incoming
	case r.current.accepts(from, l):
		return r.current
	}
	return nil
}

// begin starts a replica. A complete replica of the same term is kept until the new one is complete too.
func (r *receiver) begin(from frame.GatewayID, epoch uint64, m *frame.CopyBegin) {
	if r.current.newerThan(epoch) {
		return // the sender's term is over, and its successor relies on the current replica
	}
	r.incoming = &localReplica{label: label{epoch, m.Stream}, source: from, history: r.env.host.NewHistory(m.Since, m.Floor)}
	if r.current == nil || r.current.epoch < epoch || !r.current.complete {
		r.current, r.incoming = r.incoming, nil
	}
}

// handle applies a frame of a stream that has begun. It returns a confirmation that is due immediately, or nil.
func (r *receiver) handle(from frame.GatewayID, l label, m frame.ToHost) (reply frame.ToHost) {
	replica := r.find(from, l)
	if replica == nil {
		return nil
	}
	switch m := m.(type) {
	case *frame.CopyPart:
		if !r.expiring {
			r.expiring = true
			r.env.host.Wake()
		}
		ack := replica.received(m)
		if !replica.history.Store(m, func() { r.env.send(from, l.epoch, ack) }) {
			return ack
		}
	case *frame.CopyCut:
		replica.frames++
		replica.history.Truncate(m)
	case *frame.TapTold:
		replica.history.SetCursor(m.App, m.Name, m.Serial)
	case *frame.CopyEnd:
		if r.end(replica, m) {
			r.confirmStage(replica, from, l)
		}
	case *frame.CopyWhole:
		r.promote(replica)
		r.confirmStage(replica, from, l)
	}
	return nil
}

// end handles the end of a backlog, or the owner's request to drop the replica. It reports whether the backlog is complete.
func (r *receiver) end(replica *localReplica, m *frame.CopyEnd) bool {
	switch {
	case !m.Complete && replica == r.incoming:
		r.incoming = nil
	case !m.Complete:
		replica.complete, replica.sorted = false, nil
		replica.history.Clear()
	case replica.hasBacklog(m) && replica.next != label{}:
		replica.relabel(replica.next, replica.successor)
	}
	return replica.hasBacklog(m)
}

// promote marks a replica as having everything that its owner has acknowledged.
func (r *receiver) promote(replica *localReplica) {
	if !replica.complete {
		r.env.host.MarkInSync(replica.history, replica.source.Node) // must be durable before the partition log names the replica
	}
	if replica.complete = true; replica == r.incoming {
		r.current, r.incoming = replica, nil
	}
}

// confirmStage confirms a CopyEnd or a CopyWhole once everything before it is durable.
func (r *receiver) confirmStage(replica *localReplica, owner frame.GatewayID, l label) {
	replica.history.Sync(func() { r.env.send(owner, l.epoch, &frame.Copied{Stream: l.stream}) })
}

// resume lets a new owner reconcile the current replica. It returns false if this node does not have the replica that the owner asks for.
func (r *receiver) resume(from frame.GatewayID, epoch uint64, m *frame.CopyResume) bool {
	if !r.current.covers(label{m.Epoch, m.Was}) || r.current.newerThan(epoch) {
		return false
	}
	r.current.next, r.current.successor, r.current.frames = label{epoch, m.Stream}, from, 0
	r.incoming, r.reportDue = nil, true // the report grows with the number of channels, so it is left to Tick
	return true
}

// reportOffsets sends the last offset of each channel to the owner that is reconciling the current replica.
func (r *receiver) reportOffsets() {
	replica := r.current
	if !r.reportDue || replica == nil || replica.next == (label{}) {
		return
	}
	r.reportDue = false
	var places []frame.CopyPlace
	bytes := 0
	flush := func(more bool) {
		r.env.send(replica.successor, replica.next.epoch, &frame.CopyStands{Stream: replica.next.stream, Known: true, More: more, Channels: places})
		places, bytes = nil, 0
	}
	for key, c := range replica.history.Channels() {
		_, last, _ := c.Offsets()
		places = append(places, frame.CopyPlace{App: key.App, Name: key.Name, Serial: last})
		if bytes += 32 + len(key.App) + len(key.Name); bytes >= BatchBytes {
			flush(true)
		}
	}
	flush(false)
}

// expire removes expired publishes if that is due, and returns when it is due next, or 0.
func (r *receiver) expire(now time.Duration) time.Duration {
	if r.current == nil {
		r.expiring = false
		return 0
	}
	if now >= r.expireAt {
		r.expireAt = now + expireEvery
		r.current.history.Expire()
		if r.incoming != nil {
			r.incoming.history.Expire()
		}
	}
	if r.expiring = r.current.history.Len() > 0; !r.expiring {
		return 0
	}
	return r.expireAt
}
