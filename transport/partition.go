package transport

import (
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
	"innkeeper/transport/tracing"
)

// Route says where a partition's owner is to be found. A new Session means that whatever was sent before may be lost.
type Route struct {
	Node    string
	Epoch   uint64
	Session uint64
}

// Owners carries words to the owners of partitions. ToOwner never blocks and keeps the order of what one shard sends on
// one route; what it is given must not be changed any more. False means that the session is over: the message is lost and
// so may be earlier ones; the gateway says nothing more until the next Routed.
type Owners interface {
	ToOwner(part uint32, r Route, m frame.ToOwner) bool
}

// partition is what a shard knows about one partition: its route, what is held there and what was asked of its owner.
type partition struct {
	id       uint32
	route    Route
	routed   bool
	broken   bool // a send failed: the session is over
	channels map[channelKey]*localChannel

	// Requests in the order in which they came, which is also that of their deadlines. They are kept until answered and
	// sent again on every new session.
	head, tail *request

	// While probing only the first request is sent: an owner that is not ready refuses, and if the ones behind it were
	// already on their way it could take those and so swap a publisher's messages.
	probing bool
	probeAt time.Time // not before
	check   uint64    // id of the List by which check asks; 0 for none
	checkAt time.Time // not before
}

func (p *partition) up() bool { return p.routed && !p.broken }

// tell sends to the partition's owner. False: the session is over.
func (s *shard) tell(p *partition, m frame.ToOwner) bool {
	if !p.up() {
		return false
	}
	if !s.g.cfg.Owners.ToOwner(p.id, p.route, m) {
		p.broken = true
		s.syncLater(p)
	}
	return !p.broken
}

// syncAgain is how long after a failed send a gateway tries again on a session that turns out to last.
const syncAgain = 30 * time.Second

// syncLater begins the session anew if its end is not announced. A full sync that is too large for the link is not sent, and the
// link stays: the partition would be closed until the nodes connect again, however many clients have left since.
func (s *shard) syncLater(p *partition) {
	r := p.route
	time.AfterFunc(syncAgain, func() {
		s.in.force(command{kind: doInspect, what: func(s *shard) {
			if p.routed && p.broken && p.route == r && s.part(p.id) == p {
				s.routed(p, r)
			}
		}})
	})
}

// routed opens a session: the owner hears of everything that is held here, and is asked again what it did not answer.
func (s *shard) routed(p *partition, r Route) {
	p.route, p.routed, p.broken = r, true, false
	registers := make([]frame.Register, 0, len(p.channels))
	for _, ch := range p.channels {
		ch.doubt()
		if ch.empty() {
			continue // touched, and about to be forgotten; what the owner is not told it does not count
		}
		ch.touched, ch.known = false, true
		ch.version = s.g.version.Add(1)
		r := ch.register(ch.version, true)
		r.Holds = ch.tellHolds(true)
		registers = append(registers, r)
	}
	s.tell(p, &frame.Snapshot{Registers: registers})
	p.probing, p.probeAt, p.check, p.checkAt = true, time.Time{}, 0, time.Time{}
	s.unsend(p)
	s.pump(p, time.Now())
}

// unsend has all requests sent again that are worth it.
func (s *shard) unsend(p *partition) {
	for q := p.head; q != nil; {
		next := q.next
		if q.sent = false; q.parting {
			s.moot(q)
		}
		q = next
	}
}

// unrouted ends a session. Counting goes on here, and what is asked waits.
func (s *shard) unrouted(p *partition) {
	p.routed = false
	for _, ch := range p.channels {
		ch.doubt()
	}
}

// request is a Publish, Query, List or History on its way to an owner and back.
type request struct {
	hash     uint64 // place on the ring: whose partition's owner is asked
	of       *partition
	id       uint64
	message  frame.ToOwner
	deadline time.Time
	sent     bool // on this session
	tried    bool // sent on any session: an owner may have done it
	deferred bool // it waits for an ATTACH, see order.go
	next     *request
	prev     *request

	// Who asked: the shard itself, a connection for a publish in its window, or a caller that waits.
	then     func(*frame.HistoryResult) // nil for the answer: there is none
	page     func(*frame.PresencePage)  // likewise
	hold     *hold                      // of a change of presence that is not answered
	doubtful bool                       // of a change of presence: it may have been done though it is refused
	parting  bool                       // a change of members that have left since: not sent again
	conn     *conn
	names    *names // what conn holds on the channel; nil for nothing
	place    place  // in the window of conn
	messages int
	bytes    int
	reply    chan<- reply  // has room
	span     *tracing.Span // of a publish of conn; nil unless it is traced
}

type reply struct {
	message frame.ToGateway
	err     error
	last    uint64 // highest hash of the partition that was asked
}

func (s *shard) lastOf(r *request) uint64 {
	if r.of == nil {
		return 0 // nobody was asked
	}
	return ring.Last(r.of.id, s.partitions())
}

// request takes in what is asked of an owner.
func (s *shard) request(p *partition, r *request) {
	if r.conn != nil {
		s.tellParted()
	}
	if !s.enlist(p, r) {
		return
	}
	if r.names.waits() {
		s.deferRequest(r, s.start)
		return
	}
	s.start(r)
}

// enlist gives a request its place and its deadline. It is false when there are too many, which is answered.
func (s *shard) enlist(p *partition, r *request) bool {
	if len(s.requests) >= s.g.cfg.RequestsMax {
		s.complete(r, nil, errcode.Errorf(errcode.Busy, "too many requests are waiting for channels; try again"))
		return false
	}
	r.deadline = time.Now().Add(s.g.cfg.RequestTimeout)
	s.requests[r.id] = r
	s.pending.Store(int64(len(s.requests)))
	p.put(r)
	return true
}

// start sends a request as soon as that may be.
func (s *shard) start(r *request) {
	switch p := r.of; {
	case !p.up():
	case p.probing:
		s.pump(p, time.Now())
	default:
		s.submit(r)
	}
}

func (s *shard) submit(r *request) {
	r.tried, r.sent = true, s.tell(r.of, r.message)
}

// pump sends what may be sent: while probing the first request, else all that were not.
func (s *shard) pump(p *partition, now time.Time) {
	for q := p.head; q != nil && p.up(); {
		next := q.next
		switch {
		case q.deferred:
			q = next
			continue
		case q.sent:
		case q.moved():
			s.expire(p, q)
			q = next
			continue
		case p.probing && now.Before(p.probeAt):
			return
		default:
			s.submit(q)
		}
		if p.probing {
			return
		}
		q = next
	}
}

// checkEvery is how often an owner that does not answer the first request is asked whether it serves the partition.
const checkEvery = time.Second

// check keeps the first request from holding up all others for long. Its channel may not answer: while its stored messages
// cannot be read, publishes wait there. A List of what is behind the last channel reaches none. Owners take what one gateway
// asks in order, so one that answers it has not refused the first request.
func (s *shard) check(p *partition, now time.Time) {
	if !p.probing || !p.up() || now.Before(p.checkAt) {
		return
	}
	r := p.head
	for r != nil && r.deferred {
		r = r.next
	}
	if r == nil || !r.sent {
		return
	}
	p.check, p.checkAt = s.g.requestID.Add(1), now.Add(checkEvery)
	s.tell(p, &frame.List{Req: p.check, After: frame.Position{Hash: ring.Last(p.id, s.partitions())}, Limit: 1})
}

// served ends the probing.
func (s *shard) served(p *partition) {
	if p.probing {
		p.probing = false
		s.pump(p, time.Now())
	}
}

// moved says of a publish that it is its client's to say it again, since the socket on which it came is gone. The client may
// have done so on another node and have published more there: an owner that does not know of the first time would put it
// behind that.
func (r *request) moved() bool {
	if r.conn == nil || r.hold != nil {
		return false
	}
	why := ending(r.conn.ended.Load())
	return why != running && !why.final()
}

// answered takes an owner's answer. An owner that is not ready is asked again a little later.
func (s *shard) answered(p *partition, id uint64, refusal frame.Refusal, m frame.ToGateway) {
	r := s.requests[id]
	if r == nil || r.of != p {
		if id != 0 && id == p.check && refusal == frame.Accepted {
			s.served(p)
		}
		return
	}
	if refusal == frame.NotOwner {
		p.probing, p.probeAt, p.check = true, time.Now().Add(tick), 0
		if r.sent = false; r.parting {
			s.moot(r)
		}
		return
	}
	if refusal == frame.Busy && (r.then != nil || r.page != nil) {
		s.served(p)
		r.sent = false // many come back at once: asked again with the next tick, until its deadline
		return
	}
	s.drop(p, r)
	if refusal == frame.Accepted {
		s.complete(r, m, nil)
	} else {
		s.complete(r, nil, s.g.opening(r.app(), refusal))
	}
	s.served(p)
}

func (s *shard) drop(p *partition, r *request) {
	delete(s.requests, r.id)
	s.pending.Store(int64(len(s.requests)))
	if r.prev != nil {
		r.prev.next = r.next
	} else {
		p.head = r.next
	}
	if r.next != nil {
		r.next.prev = r.prev
	} else {
		p.tail = r.prev
	}
	r.prev, r.next = nil, nil
}

// expireRequests answers those that waited too long. Whether an owner did what was asked is unknown then. What a
// connection asked after that ends with it: its client may not hear of the failure, come back and publish the first one
// again on another socket, and the later ones must not be there before it.
func (s *shard) expireRequests(p *partition, now time.Time) {
	var of map[*conn]bool
	for r := p.head; r != nil && !now.Before(r.deadline); r = p.head {
		s.expire(p, r)
		if r.conn != nil {
			if of == nil {
				of = make(map[*conn]bool)
			}
			of[r.conn] = true
		}
	}
	if of == nil {
		return
	}
	for r := p.head; r != nil; {
		next := r.next
		if r.conn != nil && of[r.conn] {
			s.expire(p, r)
		}
		r = next
	}
}

func (s *shard) expire(p *partition, r *request) {
	s.drop(p, r)
	r.doubtful = true
	s.complete(r, nil, errcode.Refused(frame.NotOwner))
}

// complete answers who asked.
func (s *shard) complete(r *request, m frame.ToGateway, err error) {
	r.span.End(err)
	if r.then != nil {
		result, _ := m.(*frame.HistoryResult)
		r.then(result)
		return
	}
	if r.page != nil {
		result, _ := m.(*frame.PresencePage)
		r.page(result)
		return
	}
	if r.hold != nil {
		s.presenceAnswered(r, err)
	}
	if r.parting && err != nil && entering(r.message.(*frame.PresenceChange)) == 0 {
		err = nil // they have left all the same
	}
	if r.conn == nil {
		r.reply <- reply{message: m, err: err, last: s.lastOf(r)}
		return
	}
	var serials wire.Ack
	if pub, ok := m.(*frame.Published); ok {
		serials = wire.Ack{Serial: pub.Serial, Messages: r.messages}
	}
	if r.messages > 0 { // also where the client has gone: it may not come back to repeat it
		s.countPublish(r, err)
	}
	if r.conn.acks.done(r.place, serials, errcode.From(err)) {
		s.acked = append(s.acked, r.conn)
	}
}

// countPublish counts the messages of a connection's publish as accepted or not.
func (s *shard) countPublish(r *request, err error) {
	t := s.g.tallies.of(r.app())
	if err != nil {
		t.fault(errcode.From(err), r.messages, false)
		return
	}
	s.g.count.messagesIn.Add(uint64(r.messages))
	t.realtime.add(r.messages, r.bytes)
}

// app is whose channel is asked for something.
func (r *request) app() string {
	switch m := r.message.(type) {
	case *frame.Publish:
		return m.App
	case *frame.PresenceChange:
		return m.App
	}
	return ""
}
