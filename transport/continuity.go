package transport

import (
	"slices"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
	"innkeeper/transport/limits"
)

// Continuity. Deliveries of a channel are chained: each names the position before it. A gateway that stands elsewhere has
// missed something, whatever the reason (a link was reset, a queue was full, the owner changed), and asks the owner for
// it. Answers come in the order of Deliveries, so what is asked for and what comes live join without a gap and without
// an overlap. A client that comes back with a serial, or wants to hear the last messages, is served by the same question.

// newer says that a serial stands behind another.
func newer(serial, than string) bool {
	return channel.SerialPosition(serial) > channel.SerialPosition(than)
}

// stand notes that the channel's owner was at a serial. Whoever listens here and has not heard all up to there is told
// the rest.
func (s *shard) stand(ch *localChannel, serial string) {
	if !newer(serial, ch.serial) {
		return
	}
	if ch.listeners > 0 && ch.serial != "" {
		s.mend(ch)
	} else {
		ch.serial = serial
	}
}

// listen lets deliveries flow to an attachment, from behind a serial on.
func (s *shard) listen(a *attachment, from string) {
	if !a.hears() {
		a.unlisten()
		a.begin(from)
		return
	}
	s.stand(a.ch, from)
	if !a.listening {
		a.listening = true
		a.begin(from)
		a.ch.listeners++
	}
}

// hears says whether deliveries are for the attachment. A member hears of itself.
func (a *attachment) hears() bool {
	return a.granted&(wire.ModeSubscribe|wire.ModePresenceSubscribe|wire.ModePresence|wire.ModeAnnotationSubscribe) != 0
}

// stands is the serial up to which the attachment has heard everything, or where it began if that is later.
func (a *attachment) stands() string {
	if newer(a.from, a.ch.serial) {
		return a.from
	}
	return a.ch.serial
}

func (a *attachment) unlisten() {
	if a.listening {
		a.listening = false
		a.begin("")
		a.ch.listeners--
	}
}

// mend asks the owner for what the channel's listeners missed.
func (s *shard) mend(ch *localChannel) {
	if !ch.mending {
		ch.mending = true
		s.askMissed(ch)
	}
}

func (s *shard) askMissed(ch *localChannel) {
	s.recall(ch, frame.History{After: ch.serial, Raw: true}, func(r *frame.HistoryResult) { s.mended(ch, r) })
}

// recall asks for the past of a channel. then runs on this shard; it gets nil when there is no answer.
func (s *shard) recall(ch *localChannel, q frame.History, then func(*frame.HistoryResult)) {
	q.App, q.Name, q.Req = ch.key.app, ch.key.name, s.g.requestID.Add(1)
	s.request(ch.part, &request{hash: ring.Hash(ch.key.app, ch.key.name), id: q.Req, message: &q, then: then})
}

// recallOnce does the same, and once for all who ask for what is behind the same serial meanwhile: when a node is gone its
// clients come back together, and most of them stood at the same place.
func (s *shard) recallOnce(ch *localChannel, q frame.History, then func(*frame.HistoryResult)) {
	if q.After == "" {
		s.recall(ch, q, then)
		return
	}
	others, asked := ch.playing[q.After]
	if ch.playing == nil {
		ch.playing = make(map[string][]func(*frame.HistoryResult))
	}
	ch.playing[q.After] = append(others, then)
	if asked {
		return
	}
	s.recall(ch, q, func(r *frame.HistoryResult) {
		waiting := ch.playing[q.After]
		if delete(ch.playing, q.After); len(ch.playing) == 0 {
			ch.playing = nil
		}
		for _, then := range waiting {
			then(r)
		}
	})
}

// mended brings the listeners what they missed, or tells them that it cannot be had.
func (s *shard) mended(ch *localChannel, r *frame.HistoryResult) {
	ch.mending = false
	if ch.part.channels[ch.key] != ch {
		return
	}
	if r == nil {
		ch.peopled = true // who knows
		s.tellLost(ch)
		ch.serial = "" // whatever comes next is where it goes on
		return
	}
	if !r.Complete {
		ch.peopled = true
		if ch.serial != "" { // else they were told meanwhile
			if newer(ch.serial, r.Serial) {
				ch.goOnFrom(r.Serial) // the owner does not know of what was heard
			}
			s.tellLost(ch)
		}
	}
	for _, d := range r.Deliveries {
		ch.peopled = ch.peopled || d.Presence != nil
		if newer(d.Serial, ch.serial) {
			s.fanOut(ch, d, true)
			ch.serial = d.Serial
		}
	}
	switch {
	case ch.listeners == 0:
	case r.More:
		ch.mending = true
		s.askMissed(ch)
		return
	}
	if newer(r.Serial, ch.serial) {
		ch.serial = r.Serial
	}
}

// goOnFrom has the channel's listeners hear everything behind a serial, which may be before what they have heard.
func (ch *localChannel) goOnFrom(serial string) {
	ch.serial = serial
	for _, a := range ch.attachments {
		if a.listening {
			a.from = serial
		}
	}
}

// tellLost tells a channel's listeners that they may have missed messages before the place where they stand.
func (s *shard) tellLost(ch *localChannel) {
	err := errcode.Errorf(errcode.ContinuityLost, "the cluster lost messages of the channel; some may have been missed")
	for _, a := range ch.attachments {
		if a.listening {
			s.lost.Add(1)
			a.begin(a.stands())
			s.sendAttached(a, a.from, 0, err)
			s.sync(a)
		}
	}
}

// fanOut sends a publish to the channel's listeners. With mending it is older than some of them, who begin later.
func (s *shard) fanOut(ch *localChannel, d *frame.Delivery, mending bool) {
	n, out := 0, outflow{hard: s.g.cfg.Gates.Of(ch.key.app).Single(limits.ConnectionOutRate)}
	for _, a := range ch.attachments {
		if !a.listening || mending && !newer(d.Serial, a.from) || out.hard > 0 && a.rest != nil {
			continue
		}
		if s.pass(a, d, &out) {
			n++
		}
	}
	s.deliveries.Add(uint64(n))
	if n > 0 {
		out.count(s.g.tallies.of(ch.key.app))
	}
}

// pass sends a publish to one attachment, unless its modes are others or it is the connection's own and not wanted back.
func (s *shard) pass(a *attachment, d *frame.Delivery, out *outflow) bool {
	if len(d.Messages) > 0 && (d.Messages[0].Edit != nil || a.wants != nil || a.granted&wire.ModeAnnotationSubscribe != 0) {
		return s.passForm(a, d, out)
	}
	switch {
	case d.Presence != nil:
		if d = a.members(d); d == nil {
			return false
		}
	case !a.granted.Has(wire.ModeSubscribe), d.ConnID == a.conn.id && a.deaf(d):
		return false
	}
	if !s.lets(a, d, out) {
		return false
	}
	s.send(a.conn, s.frames.message(&s.out, a.frameKey(), d))
	return true
}

// members is what of a presence delivery is for the attachment, nil for nothing. Who does not watch members hears of its own
// all the same: what the owner says of several connections may have some of them.
func (a *attachment) members(d *frame.Delivery) *frame.Delivery {
	if a.granted.Has(wire.ModePresenceSubscribe) {
		return d
	}
	if !a.granted.Has(wire.ModePresence) {
		return nil
	}
	others := func(m frame.Member) bool { return m.ConnID != a.conn.id }
	switch {
	case !slices.ContainsFunc(d.Presence, others):
		return d
	case d.ConnID != "":
		return nil // all of one connection, which is another one
	}
	own := *d
	if own.Presence = slices.DeleteFunc(slices.Clone(d.Presence), others); len(own.Presence) == 0 {
		return nil
	}
	return &own
}

// replay brings a confirmed attachment what was published before now: behind the serial it came back with, or as far
// back as it asked for. It is attached when the last of that is on its way, and hears what comes live from there on.
func (s *shard) replay(a *attachment, m *frame.Registered) {
	p := &playback{shard: s, a: a, serial: a.serial}
	a.playback = p
	a.begin(a.serial) // what it may lack is before that
	a.returned = a.serial != ""
	if a.watch != nil {
		a.watch.last = m.Counts
	}
	if a.serial != "" {
		p.ask(frame.History{After: a.serial, Raw: true}, p.resumed)
		return
	}
	p.ask(a.rewind.question(time.Now()), p.rewound)
}

// playback is one attachment's way through the past of its channel.
type playback struct {
	*shard
	a       *attachment
	serial  string // reached so far
	greeted bool   // ATTACHED was sent
	size    int    // of a rewind that had no room, in bytes
}

func (p *playback) ask(q frame.History, then func(*frame.HistoryResult)) {
	p.recallOnce(p.a.ch, q, func(r *frame.HistoryResult) {
		if p.over() {
			return
		}
		if r == nil {
			p.giveUp(p.a)
			return
		}
		then(r)
	})
}

// over says that the attachment was detached, or asked anew.
func (p *playback) over() bool { return p.a.playback != p }

// resumed continues from the client's serial. Messages may expire while a slow client reads those before them: then it
// receives a second ATTACHED, without RESUMED.
func (p *playback) resumed(r *frame.HistoryResult) {
	a := p.a
	if !r.Complete {
		p.expired(r)
	} else if !p.greeted {
		p.greeted = true
		flags := wire.FlagResumed
		if len(r.Deliveries) > 0 && a.hears() {
			flags |= wire.FlagHasBacklog
		}
		p.sendAttached(a, p.serial, flags, nil) // where the client stands: it may be cut off before the rest arrives
	}
	for _, d := range r.Deliveries {
		if a.hears() && !p.room(2) { // asked for again: keeping it for all who are slow would cost more
			p.more()
			return
		}
		p.play(d)
	}
	if r.More && a.hears() {
		p.more()
		return
	}
	p.finish(r.Serial)
}

// expired attaches a client whose serial has expired at the earliest message behind it that is still available. A rewind
// that the client requests as well has no effect: all that it could add are messages that the client has received before.
func (p *playback) expired(r *frame.HistoryResult) {
	start, flags := r.Serial, wire.Flags(0)
	if len(r.Deliveries) > 0 {
		start = r.Deliveries[0].Prev
		if p.a.hears() {
			flags = wire.FlagHasBacklog
		}
	}
	p.greeted = true
	p.sendAttached(p.a, start, flags, errcode.Errorf(errcode.PositionExpired,
		"channelSerial %.60q has expired: messages published since then may have been missed", p.serial))
	p.serial, p.a.serial = start, start
	p.a.begin(start)
}

// room says that what waits for the connection is a share of what may wait at most. Half of that is left to what comes live.
func (p *playback) room(share int) bool {
	return p.a.conn.out.waiting() <= p.g.cfg.OutboxBytes/share
}

// more asks for what follows, later when the connection has much to read already: who reads all the time is not to be ended
// because of all that it missed.
func (p *playback) more() {
	switch fits := p.room(4) || !p.greeted && p.a.conn.out.waiting()+p.size <= p.g.cfg.OutboxBytes/2; {
	case !fits:
		p.behind = append(p.behind, p)
	case p.greeted:
		p.ask(frame.History{After: p.serial, Raw: true}, p.resumed)
	default:
		p.ask(p.a.rewind.question(time.Now()), p.rewound)
	}
}

// catchUp looks again at those that had too much to read. A connection that comes back to many channels gets one page at a
// time: there is no room for more. So it is with rewinds, which do not wait for those pages: their ATTACHED is still owed.
func (s *shard) catchUp() {
	type turn struct {
		of      *conn
		greeted bool
	}
	behind := s.behind
	s.behind = nil
	var asked map[turn]bool
	for _, p := range behind {
		t := turn{p.a.conn, p.greeted}
		switch {
		case p.over():
		case asked[t]:
			s.behind = append(s.behind, p)
		default:
			if asked == nil {
				asked = make(map[turn]bool)
			}
			asked[t] = true
			p.more()
		}
	}
}

func (p *playback) play(d *frame.Delivery) {
	if out := (outflow{}); p.a.hears() && p.pass(p.a, d, &out) {
		p.deliveries.Add(1)
		out.count(p.a.conn.tally)
	}
	p.serial = d.Serial
	p.a.serial = p.serial // so that a regrant goes on from here
}

// finish makes the attachment a live one, behind the serial at which the owner answered.
func (p *playback) finish(reached string) {
	a := p.a
	a.playback, a.inWait, a.serial, a.attached = nil, false, "", true
	lacks, grown := a.lacks, a.grown
	p.listen(a, reached)
	if lacks != "" { // it resumed, and was played all behind that
		a.lacks, a.grown, a.returned = lacks, grown, true
	}
	p.sync(a)
	if a.watch != nil {
		counts := a.watch.last
		p.seed(a, &counts)
	}
}
