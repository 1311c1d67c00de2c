package gateway

import (
	"cmp"
	"strconv"

	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
	"innkeeper/transport/auth"
	"innkeeper/transport/errcode"
	"innkeeper/transport/ws"
)

// Request identifies a publish or presence change of a client, which gets one Result.
type Request struct {
	Ref int64 // returned in the Result
	// Sequenced means that Ref is a sequence number. Results are then sent in the order of their Refs instead of in arrival order, and a
	// request whose Ref is in flight or was just answered is dropped as a duplicate.
	Sequenced bool
	Name      string // the channel as the client wrote it, which selects the attachment
	Items     int    // the number of messages or members, for the statistics of refusals

	presence bool
}

// Publish admits a publish and sends it to the channel's owner. The dialect sets Name, Messages and MsgSerial of d.Publish, and may set
// ID and Ephemeral. MsgSerial must increase on a connection, except in a retransmission. Publish blocks while too many requests of the
// connection are unanswered.
func (c *Conn) Publish(req Request, d Draft) {
	if !c.requireLogin() {
		return
	}
	id, p := c.Identity(), d.Publish
	if err := c.attachments.checkMode(req.Name, d.Kind); err != nil {
		d.Invalid = err
	}
	p.ConnID, d.conn, req.Name = c.session.id, c, cmp.Or(req.Name, p.Name)
	err := c.g.checkChannel(id.App, p.Name)
	if err == nil {
		err = c.g.admission.Admit(id, d)
	}
	if err != nil {
		c.Reject(req, err)
		return
	}
	size := frame.Size(p.Messages)
	slot, ok := c.reserve(req, inboundCost{attempted: len(p.Messages), limited: len(p.Messages)}, size)
	if !ok {
		return
	}
	p.Req = c.g.hub.nextRequestID()
	if p.ID == "" {
		p.ID = c.messageIDBase(p.MsgSerial)
	}
	c.g.hub.publish(&request{
		id: p.Req, hash: ring.Hash(p.App, p.Name), message: p, span: c.g.cfg.Tracer.Publish(p),
		conn: c, use: c.attachments.useOf(channelKey{p.App, p.Name}), slot: slot, messages: len(p.Messages), bytes: size,
	}, !c.pipelined)
}

// PresenceDraft is a presence change that a dialect has decoded.
type PresenceDraft struct {
	Channel   string
	MsgSerial int64 // from the same sequence as that of publishes
	Members   []frame.Member
	Invalid   *errcode.Error // as in Draft
}

// Presence makes members enter, update or leave. The connection must be attached with the presence mode. It blocks like Publish.
func (c *Conn) Presence(req Request, d PresenceDraft) {
	if !c.requireLogin() {
		return
	}
	a := c.attachments.find(req.Name)
	req.presence = true
	if err := c.admitPresence(a, req.Name, d); err != nil {
		c.Reject(req, err)
		return
	}
	cost, size := inboundCost{attempted: len(d.Members)}, 0
	for i := range d.Members {
		m := &d.Members[i]
		size += len(m.Data)
		if m.Action == frame.Leave {
			continue // never refused, because others would go on seeing the member; its entering was limited
		}
		cost.limited++
		if m.ID != "" {
			cost.reentries++
		}
	}
	slot, ok := c.reserve(req, cost, size)
	if !ok {
		return
	}
	change := &frame.PresenceChange{
		App: a.key.app, Name: a.key.name, Req: c.g.hub.nextRequestID(), ConnID: c.session.id, Era: c.session.era,
		RemainMs: int64(c.graceMs), MsgSerial: d.MsgSerial, ID: c.messageIDBase(d.MsgSerial), Members: d.Members,
	}
	r := &request{id: change.Req, hash: a.hash, message: change, conn: c, use: a.use, slot: slot}
	if size >= largePresence && cost.limited > 0 && !c.g.hub.awaitWindow(r, size) {
		return
	}
	c.g.hub.push(a.hash, func(s *shard) { s.presence.change(a, r) })
}

func (c *Conn) admitPresence(a *attachment, name string, d PresenceDraft) *errcode.Error {
	id := c.Identity()
	if err := c.g.checkChannel(id.App, d.Channel); err != nil {
		return err
	}
	switch {
	case !id.Capability.Allows(d.Channel, auth.Presence):
		return auth.Denied(auth.Presence, d.Channel)
	case id.Passive:
		return errPassivePresence
	case a == nil:
		return errcode.Errorf(errcode.PresenceState, "the connection is not attached to %q: presence requires an attached channel", name)
	case !a.permitted.Has(frame.ModePresence):
		return errModeMissing(name, frame.ModePresence)
	case d.Invalid != nil:
		return d.Invalid
	}
	return c.g.admission.admitMembers(id, d.Channel, d.Members, c.g.MaxFrameSize(id.App))
}

// Reject answers a request with an error, in order with the results of other requests.
func (c *Conn) Reject(req Request, err *errcode.Error) {
	if !c.requireLogin() {
		return
	}
	c.meter.realtime.countFailure(err, req.Items)
	reportRejection(c, req, err)
	if slot, ok := c.window.get().add(req, 0, &c.g.cfg); ok && c.window.get().resolve(slot, Result{Err: err}) {
		b := ws.GetBatch()
		c.sendResults(b, nil)
		b.Release()
	}
}

// reserve applies the rate limits and takes a slot in the publish window. If it returns false, the request has been dealt with.
func (c *Conn) reserve(req Request, cost inboundCost, size int) (slot windowSlot, ok bool) {
	err, flooding := c.limiter.allowInbound(c.g.started, cost)
	switch {
	case flooding:
		c.fail(CloseFlood, err)
	case err != nil:
		c.Reject(req, err)
	default:
		return c.window.get().add(req, size, &c.g.cfg)
	}
	return slot, false
}

// sendResults sends the results that are ready. It returns scratch for reuse.
func (c *Conn) sendResults(b *ws.Batch, scratch []Result) []Result {
	var outcome ws.Outcome
	scratch = c.window.get().takeReady(scratch, func(run []Result) {
		if run[0].Err != nil {
			c.g.counters.nacks.Add(uint64(len(run)))
		} else {
			c.g.counters.acks.Add(uint64(len(run)))
		}
		outcome = max(outcome, c.out.Append(c.format.frame(b, c.format.Encoder.AppendResults(b.Buffer(), run))))
	})
	b.Settle(&c.out, outcome) // outside the window's lock, because it may close the connection
	return scratch
}

func (c *Conn) messageIDBase(msgSerial int64) string {
	return c.session.id + ":" + strconv.FormatInt(msgSerial, 10)
}
