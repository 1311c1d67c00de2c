package hub

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway/dialect"
	"innkeeper/transport/limits"
)

// checkOwnerEvery is how often an owner that does not answer the probe is asked whether it serves the partition.
const checkOwnerEvery = time.Second

// requestTracker sends a shard's requests to owners in order, repeats them on each new session until they are answered or time out, and
// passes the answers on.
type requestTracker struct {
	hub        *Hub
	partitions *partitionTable
	channels   *channelRegistry
	sender     *sender

	reads   readLimiter
	byID    map[uint64]*request
	pending atomic.Int64 // len(byID), for Stats
}

// submit tracks a request and sends it as soon as possible.
func (t *requestTracker) submit(r *request) { t.submitWith(r, (*requestTracker).start) }

// submitWith tracks a request, and calls start once its connection has no unanswered attach on the channel.
func (t *requestTracker) submitWith(r *request, start func(*requestTracker, *request)) {
	if r.conn != nil {
		t.channels.flushLeaves()
	}
	if len(t.byID) >= t.hub.cfg.RequestsMax {
		t.complete(r, nil, errcode.Errorf(errcode.Busy, "too many requests are waiting for channels; try again"))
		return
	}
	r.deadline, r.part = time.Now().Add(t.hub.cfg.RequestTimeout), t.partitions.at(r.hash)
	r.part.requests.append(r)
	t.byID[r.id] = r
	t.pending.Store(int64(len(t.byID)))
	if !r.use.blocked() {
		start(t, r)
		return
	}
	r.deferred = true
	r.use.whenUnblocked(func() {
		if t.tracks(r) {
			r.deferred = false
			start(t, r)
		}
	})
}

// query submits a request of the shard itself about a channel. onReply receives nil if the request fails.
func query[T frame.ToGateway](t *requestTracker, ch *localChannel, id uint64, m frame.ToOwner, onReply func(T)) {
	t.submit(&request{id: id, hash: ring.Hash(ch.key.App, ch.key.Name), message: m, internal: true, onReply: func(r reply) {
		result, _ := r.message.(T)
		onReply(result)
	}})
}

// queryHistory asks the owner for earlier deliveries. onReply receives nil if the request fails.
func (t *requestTracker) queryHistory(ch *localChannel, q frame.History, onReply func(*frame.HistoryResult)) {
	q.App, q.Name, q.Req = ch.key.App, ch.key.Name, t.hub.NextRequestID()
	query(t, ch, q.Req, &q, onReply)
}

func (t *requestTracker) tracks(r *request) bool { return t.byID[r.id] == r }

// start sends a tracked request, unless it has to wait for other reads, for a session or for the probe.
func (t *requestTracker) start(r *request) {
	switch p := r.part; {
	case !t.reads.admit(r):
		r.deferred = true
	case !p.connected():
	case p.probing:
		t.sendWaiting(p, time.Now())
	default:
		t.send(r)
	}
}

// send postpones a write, and the requests after it, while the node has no lease. The node may have been declared dead, and the removal of
// an app does not wait for such a node, so the write could reach the next app with that ID.
func (t *requestTracker) send(r *request) {
	if t.hub.fenced.Load() && r.app() != "" {
		r.part.probing = true // each tick tries again
		return
	}
	r.everSent, r.sent = true, t.partitions.send(r.part, r.message)
}

// sendWaiting sends all unsent requests, or only the first one while the partition is probing.
func (t *requestTracker) sendWaiting(p *partition, now time.Time) {
	for r := range p.requests.all {
		switch {
		case !p.connected():
			return
		case r.deferred:
			continue
		case r.sent:
		case r.orphaned():
			t.expire(r)
			continue
		case p.probing && now.Before(p.probeAfter):
			return
		default:
			t.send(r)
		}
		if p.probing {
			return
		}
	}
}

// restart repeats the partition's requests on a new session, starting with a probe.
func (t *requestTracker) restart(p *partition) {
	p.probing, p.probeAfter, p.checkID, p.checkAfter = true, time.Time{}, 0, time.Time{}
	for r := range p.requests.all {
		t.markUnsent(r)
	}
	t.sendWaiting(p, time.Now())
}

func (t *requestTracker) markUnsent(r *request) {
	if r.sent = false; r.departed {
		t.fail(r, errDetached)
	}
}

// regroup moves the requests of a previous layout to the current partitions.
func (t *requestTracker) regroup(old []*partition) {
	var waiting []*request
	for _, p := range old {
		if p == nil {
			continue
		}
		for r := range p.requests.all {
			t.markUnsent(r)
		}
		waiting = slices.AppendSeq(waiting, p.requests.all)
	}
	slices.SortStableFunc(waiting, func(a, b *request) int { return a.deadline.Compare(b.deadline) })
	for _, r := range waiting {
		r.part = t.partitions.at(r.hash)
		r.part.requests.append(r)
	}
}

// answered handles an owner's answer.
func (t *requestTracker) answered(p *partition, id uint64, refusal frame.Refusal, m frame.ToGateway) {
	r := t.byID[id]
	switch {
	case r == nil || r.part != p:
		if id != 0 && id == p.checkID && refusal == frame.Accepted {
			t.endProbe(p)
		}
	case refusal == frame.NotOwner: // not ready yet
		p.probing, p.probeAfter, p.checkID = true, time.Now().Add(tickEvery), 0
		t.markUnsent(r)
	case refusal == frame.Congested:
		t.endProbe(p)
		r.sent, r.deferred = false, t.reads.refused(r)
	case isTemporary(refusal) && r.internal, // as when many clients reconnect simultaneously
		awaitsLoading(r.message, refusal):
		t.endProbe(p)
		r.sent = false // the next tick sends it again
	case refusal != frame.Accepted:
		t.fail(r, cmp.Or(errcode.RefusedEdit(m), refusalError(t.hub.cfg.Limiters, r.app(), refusal)))
		t.endProbe(p)
	default:
		t.untrack(r)
		t.complete(r, m, nil)
		t.endProbe(p)
	}
}

// isTemporary reports whether an owner that refused a read may answer it later.
func isTemporary(refusal frame.Refusal) bool {
	return refusal == frame.Busy || refusal == frame.Damaged || refusal == frame.StoreUnavailable || refusal == frame.CopiesDown
}

// awaitsLoading reports whether a List was refused because the owner is still loading one of its channels, and may succeed without an
// operator.
func awaitsLoading(m frame.ToOwner, refusal frame.Refusal) bool {
	_, isList := m.(*frame.List)
	return isList && (refusal == frame.Busy || refusal == frame.StoreUnavailable)
}

func (t *requestTracker) endProbe(p *partition) {
	if p.probing {
		p.probing = false
		t.sendWaiting(p, time.Now())
	}
}

func (t *requestTracker) tick(now time.Time) {
	for _, p := range t.partitions.parts {
		if p != nil && p.requests.head != nil {
			t.expireOverdue(p, now)
			t.checkOwner(p, now)
			t.returnHeldCredit(p)
			t.sendWaiting(p, now)
		}
	}
}

// checkOwner keeps a slow channel from blocking the whole partition while its request is the probe. It sends a List past the last
// channel, which involves none. An owner handles a gateway's requests in order, so if it answers that, it has not refused the probe.
func (t *requestTracker) checkOwner(p *partition, now time.Time) {
	if !p.probing || !p.connected() || now.Before(p.checkAfter) {
		return
	}
	probe := p.requests.head
	for probe != nil && probe.deferred {
		probe = probe.next
	}
	if probe == nil || !probe.sent {
		return
	}
	p.checkID, p.checkAfter = t.hub.NextRequestID(), now.Add(checkOwnerEvery)
	t.partitions.send(p, &frame.List{Req: p.checkID, After: frame.Position{Hash: ring.Last(p.id, t.partitions.total())}, Limit: 1})
}

// expireOverdue fails the requests whose deadline has passed, and all later ones of the same connections. A client that misses the
// failure repeats the first publish after reconnecting, and its later ones must not get there before it.
func (t *requestTracker) expireOverdue(p *partition, now time.Time) {
	var affected map[*Client]bool
	for r := p.requests.head; r != nil && !now.Before(r.deadline); r = p.requests.head {
		t.expire(r)
		if r.conn != nil {
			if affected == nil {
				affected = make(map[*Client]bool)
			}
			affected[r.conn] = true
		}
	}
	if affected == nil {
		return
	}
	for r := range p.requests.all {
		if affected[r.conn] {
			t.expire(r)
		}
	}
}

func (t *requestTracker) expire(r *request) {
	if r.read.congested {
		t.fail(r, errcode.Refused(frame.Congested))
		return
	}
	r.uncertain = true
	t.fail(r, errcode.Refused(frame.NotOwner))
}

func (t *requestTracker) fail(r *request, err *errcode.Error) {
	t.untrack(r)
	t.complete(r, nil, err)
}

// cancel drops a request whose caller no longer waits.
func (t *requestTracker) cancel(id uint64) {
	if r := t.byID[id]; r != nil {
		t.untrack(r)
		t.hub.release(r)
	}
}

func (t *requestTracker) untrack(r *request) {
	delete(t.byID, r.id)
	t.pending.Store(int64(len(t.byID)))
	r.part.requests.remove(r)
	t.reads.finish(r, t.startRead)
}

// startRead sends a read whose turn has come. Unlike start, it removes no request, because its callers iterate over them.
func (t *requestTracker) startRead(r *request) {
	if r.deferred = false; r.part.connected() && !r.part.probing {
		t.send(r)
	}
}

// complete passes the outcome to whoever made the request.
func (t *requestTracker) complete(r *request, m frame.ToGateway, failure *errcode.Error) {
	out := reply{message: m}
	if failure != nil {
		out.err = failure
	}
	t.hub.release(r)
	r.span.End(out.err)
	if r.conn == nil {
		if r.part != nil {
			out.lastHash = ring.Last(r.part.id, t.partitions.total())
		}
		if r.call != nil {
			r.call.answer(out)
		} else {
			r.onReply(out)
		}
		return
	}
	if r.group.willRepeat(failure) {
		return
	}
	if o := r.presence; o != nil && o.settle(r, failure == nil) {
		t.channels.touch(o.channel)
	}
	if r.departed && onlyLeaves(r.message.(*frame.PresenceChange)) {
		failure = nil // the members have left either way
	}
	result := dialect.Result{Err: failure}
	if published, ok := m.(*frame.Published); ok {
		result.Serial, result.Messages, result.Discarded = published.Serial, r.messages, published.Discarded
	}
	if failure != nil { // counted even if the client is gone, because it may never repeat the publish
		r.conn.Meter.Realtime.CountFailure(failure, r.messages)
	} else if r.messages > 0 {
		t.hub.messagesIn.Add(uint64(r.messages))
		if r.message.(*frame.Publish).Counter == frame.NoCounter {
			r.conn.Meter.Realtime.Add(r.messages, r.bytes)
		}
	} else if change, ok := r.message.(*frame.PresenceChange); ok && change.Counter == frame.NoCounter {
		r.conn.Meter.PresenceIn.AddMembers(change.Members...)
	}
	r.conn.connection().ReportOutcome(r.message, failure)
	t.sender.result(r.conn, r.slot, result)
	if r.group != nil {
		for _, a := range r.group.Others {
			t.sender.result(r.conn, a.Slot, result)
		}
	}
}

// refusalError explains an owner's refusal, naming the limit if one is the cause.
func refusalError(limiters *limits.Limiters, app string, why frame.Refusal) *errcode.Error {
	switch why {
	case frame.TooManyChannels:
		return LimitError(limiters, limits.AppScope(app), limits.Channels)
	case frame.AccountChannels:
		return LimitError(limiters, limiters.Account(app), limits.Channels)
	case frame.Overlapping:
		return errOverlapping
	case frame.TooFast:
		limiters.Of(app).Refuse(limits.ChannelMessageRate)
	}
	return errcode.Refused(why)
}

// LimitError returns the error for a client that has reached a hard limit.
func LimitError(limiters *limits.Limiters, scope limits.Scope, name limits.Name) *errcode.Error {
	return (&limits.Refusal{Name: name, Scope: scope, Hard: limiters.Limit(limits.Key{Scope: scope, Name: name}).Hard}).Info()
}
