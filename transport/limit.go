package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
	"innkeeper/transport/limits"
)

// flood is how many times its rate a connection may try to publish before it is ended.
const flood = 20

// A connection that comes back meets the limit while its old socket is not quite gone: it is given this much time.
const (
	comebackTries = 5
	comebackWait  = 500 * time.Millisecond
)

// rates are what is left of one connection's own rates. A connection without limits has none.
type rates struct {
	in, again, flood limits.Bucket // owned by the read loop
}

// admit says whether a client that is welcome may have its connection, nil if it may; a refused one was told. It may wait
// for the leader's word. The caller calls settle with what makes the connection count.
func (c *conn) admit() (settle func(count func()), refusal *errcode.Error) {
	app := c.identity.App
	c.gate = c.g.cfg.Gates.Of(app)
	if r := c.gate.Spend(limits.ConnectionRate, 1); r != nil {
		refusal = r.Info()
		c.dismiss(endLimited, refusal)
	} else if purse := c.g.cfg.Purse; purse != nil && purse.Limited(limits.Connections, app) {
		if refusal = c.askLeave(purse); refusal == nil {
			return func(count func()) { purse.Settle(limits.Connections, app, count) }, nil
		}
	}
	if refusal != nil {
		c.g.tallies.of(app).connectsRefused.Add(1)
		return nil, refusal
	}
	return func(count func()) { count() }, nil
}

// askLeave asks for leave to have one more connection.
func (c *conn) askLeave(purse *limits.Purse) *errcode.Error {
	tries := 1
	if c.resumed {
		tries = comebackTries
	}
	verdict, scope := limits.Full, limits.Scope("")
	for i := 0; i < tries && verdict == limits.Full; i++ {
		if i > 0 {
			time.Sleep(comebackWait)
		}
		verdict, scope = waitForLeave(purse, limits.Connections, c.identity.App)
	}
	switch verdict {
	case limits.Granted:
		return nil
	case limits.Full:
		c.g.cfg.Gates.Refused(limits.Key{Scope: scope, Name: limits.Connections})
		err := (&limits.Refusal{Name: limits.Connections, Scope: scope, Hard: c.g.cfg.Gates.Hard(scope, limits.Connections)}).Info()
		if c.resumed {
			// It had a place a moment ago. The leader counts clients of a node that has died until it is sure of that, so there
			// may soon be room again.
			c.dismiss(endLimited, err)
		} else {
			c.fail(endLimited, 1008, err)
		}
		return err
	}
	err := errcode.Errorf(errcode.Timeout, "the connection limit check timed out; reconnect")
	c.dismiss(endLimited, err)
	return err
}

// waitForLeave waits for the answer.
func waitForLeave(p *limits.Purse, n limits.Name, app string) (limits.Verdict, limits.Scope) {
	type answer struct {
		verdict limits.Verdict
		scope   limits.Scope
	}
	wait := make(chan answer, 1)
	p.Ask(time.Now(), n, app, func(v limits.Verdict, s limits.Scope) { wait <- answer{v, s} })
	a := <-wait
	return a.verdict, a.scope
}

// limitPublish says whether the connection, and its app, may publish n messages now. ended: it tried so often that it was
// ended.
func (c *conn) limitPublish(n int) (err *errcode.Error, ended bool) { return c.limit(n, n, 0) }

// limitPresence says the same of a change of members, each of which counts as a message. Nobody is kept from leaving, since
// others would go on seeing him: who leaves has entered, which was limited.
func (c *conn) limitPresence(change *frame.PresenceChange) (err *errcode.Error, ended bool) {
	again := 0
	for i := range change.Members {
		if m := &change.Members[i]; m.Action != frame.Leave && m.ID != "" {
			again++
		}
	}
	return c.limit(len(change.Members), entering(change), again)
}

// limit is about n of the messages that a client tries to send. Of these, again are members that it enters under the ids that
// they had: SDKs do so with all of them at once whenever a channel is attached anew. They have a bucket of their own, and
// count like others when it is empty.
func (c *conn) limit(tried, n, again int) (err *errcode.Error, ended bool) {
	if hard := c.gate.Single(limits.ConnectionInRate); hard > 0 {
		if c.rates == nil {
			c.rates = &rates{}
		}
		now, rate, n := time.Since(c.g.start), float64(hard), n
		if again > 0 {
			if _, ok := c.rates.again.Take(now, again, rate, flood*rate); ok {
				tried, n = tried-again, n-again
			}
		}
		if _, ok := c.rates.flood.Take(now, tried, flood*rate, flood*rate); !ok && tried > 0 {
			c.gate.Refuse(limits.ConnectionInRate)
			c.fail(endFlood, 1008, errcode.Errorf(errcode.Flood,
				"the connection published more than %d times the limit of %d messages per second and is ended", flood, hard))
			return nil, true
		}
		if n > 0 {
			if _, ok := c.rates.in.Take(now, n, rate, rate); !ok {
				return c.gate.Refuse(limits.ConnectionInRate).Info(), false
			}
		}
	}
	if n == 0 {
		return nil, false
	}
	if r := c.gate.Spend(limits.MessageRate, n); r != nil {
		return r.Info(), false
	}
	return nil, false
}

// maxInboundRate is what the client is told that it may publish per second.
func (c *conn) maxInboundRate() int {
	return int(limits.Tighter(int64(c.g.cfg.MaxInboundRate), c.gate.Single(limits.ConnectionInRate)))
}

// outbound is what is left of what may be delivered to a connection. Shards share it.
type outbound struct {
	mu     sync.Mutex
	bucket limits.Bucket
}

func (c *conn) mayDeliver(n int, hard int64) bool {
	o := c.outbound.Load()
	if o == nil {
		c.outbound.CompareAndSwap(nil, &outbound{})
		o = c.outbound.Load()
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	_, ok := o.bucket.Take(time.Since(c.g.start), n, float64(hard), float64(hard))
	return ok
}

// lets says whether an attachment may be sent a delivery, in the form that it is about to get, and counts it. Otherwise its
// connection has received as much as it may: the attachment then misses what comes for a second, and is told so.
func (s *shard) lets(a *attachment, d *frame.Delivery, out *outflow) bool {
	if out.hard > 0 && !a.conn.mayDeliver(max(len(d.Messages), len(d.Presence)), out.hard) {
		a.conn.gate.Refuse(limits.ConnectionOutRate)
		a.rest = &rest{a, time.Now().Add(throttleFor)}
		s.resting = append(s.resting, a.rest)
		return false
	}
	out.add(d)
	return true
}

const throttleFor = time.Second

// rest is a while in which an attachment hears nothing.
type rest struct {
	a     *attachment // nil: it ended before
	until time.Time
}

// wake ends the attachment's rest, if it has one. Unless the client is told with tellLeftOut, it is to hear again all that
// it was left out of.
func (a *attachment) wake() {
	if a.rest != nil {
		a.rest.a, a.rest = nil, nil
	}
}

// rouse lets attachments hear again that were left out for long enough.
func (s *shard) rouse(now time.Time) {
	n := 0
	for n < len(s.resting) && !now.Before(s.resting[n].until) {
		a := s.resting[n].a
		n++
		if a == nil || a.inWait {
			continue // it was told, or is with the ATTACHED that it waits for
		}
		s.tellLeftOut(a, a.stands())
		s.sync(a)
	}
	s.resting = append(s.resting[:0:0], s.resting[n:]...)
}

// tellLeftOut tells a client that stands at a serial that it missed what came during the rest of its attachment, which is
// over.
func (s *shard) tellLeftOut(a *attachment, serial string) {
	a.wake()
	a.begin(serial)
	s.lost.Add(1)
	hard := a.conn.gate.Single(limits.ConnectionOutRate)
	s.sendAttached(a, serial, 0, errcode.Errorf(errcode.ContinuityLost,
		"more than the limit of %d messages per second came for the connection (%d); some of them were left out", hard, errcode.RateOutbound))
}

// turnedAway refuses the attaches that a channel's owner did not open the channel for.
func (s *shard) turnedAway(p *partition, m *frame.Refused) {
	ch := p.channels[channelKey{m.App, m.Name}]
	if ch == nil || m.Version < ch.version {
		return
	}
	var refused []*attachment
	for _, a := range ch.waiting[:len(ch.waiting)-ch.fresh] {
		if a.version <= m.Version {
			refused = append(refused, a)
		}
	}
	err := s.g.opening(m.App, m.Why)
	for _, a := range refused {
		s.leave(a, true)
		s.refused.Add(1)
		a.fails()
		failed := m.Why == frame.TooManyChannels || m.Why == frame.AccountChannels
		s.sendNew(a.conn, func(dst []byte) []byte {
			if failed {
				return wire.AppendChannelError(dst, a.conn.format, a.name, err)
			}
			return wire.AppendDetached(dst, a.conn.format, a.name, err) // tries again by itself
		})
	}
	if len(ch.attachments) > 0 {
		s.touch(ch) // the owner forgot what it had been told
	}
}

// opening says why a channel of an app was not opened, or nothing published there.
func (g *Gateway) opening(app string, why frame.Refusal) *errcode.Error {
	hard := func(scope limits.Scope, n limits.Name) *errcode.Error {
		return (&limits.Refusal{Name: n, Scope: scope, Hard: g.cfg.Gates.Hard(scope, n)}).Info()
	}
	switch why {
	case frame.TooManyChannels:
		return hard(limits.AppScope(app), limits.Channels)
	case frame.AccountChannels:
		return hard(g.cfg.Gates.Account(app), limits.Channels)
	case frame.TooFast:
		g.cfg.Gates.Of(app).Refuse(limits.ChannelMessageRate)
	}
	return errcode.Refused(why)
}

// limited says whether an error means that a limit was met, and not that something was wrong.
func limited(err *errcode.Error) bool {
	return err.StatusCode == 429 || err.Code == errcode.ChannelLimit
}

// fault counts messages that were not taken.
func (t *tally) fault(err *errcode.Error, n int, rest bool) {
	if t == nil || err == nil || n == 0 {
		return
	}
	of := &t.realtimeFaults
	if rest {
		of = &t.restFaults
	}
	if limited(err) {
		of.refused.Add(uint64(n))
	} else {
		of.failed.Add(uint64(n))
	}
}

// faults are messages that were not taken: because of a limit, or for another reason.
type faults struct{ refused, failed atomic.Uint64 }
