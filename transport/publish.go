package transport

import (
	"strconv"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/auth"
	"innkeeper/transport/channelname"
	"innkeeper/transport/errcode"
)

// publish serves a MESSAGE: it checks it, takes its place in the window of un-acknowledged publishes and hands it to the
// channel's shard. A full window or queue makes the read loop wait here, and with it the client.
func (c *conn) publish(pm *wire.ProtocolMessage) { c.put(pm, c.checkPublish) }

func (c *conn) put(pm *wire.ProtocolMessage, check func(*wire.ProtocolMessage) (*frame.Publish, *errcode.Error)) {
	c.number(pm)
	p, err := check(pm)
	if err != nil {
		c.nack(pm, err)
		return
	}
	err, ended := c.limitPublish(len(p.Messages))
	if ended {
		return
	}
	if err != nil {
		c.nack(pm, err)
		return
	}
	size := frame.Size(p.Messages)
	at, ok := c.enter(pm, size)
	if !ok {
		return
	}
	r := &request{
		hash:     ring.Hash(p.App, p.Name),
		id:       c.g.requestID.Add(1),
		message:  p,
		conn:     c,
		names:    c.attachments.namesOf(channelKey{p.App, p.Name}),
		place:    at,
		messages: len(p.Messages),
		bytes:    size,
		span:     c.g.cfg.Tracer.Publish(p),
	}
	p.Req = r.id
	c.ask(r)
}

// number gives a frame without msgSerial one that no client uses, and that rises: owners take a msgSerial that they know for a
// repetition. The first frame of a socket keeps 0, since some clients number their frames and leave out 0. On a resumed socket only SDKs may
// mean that: they repeat what was not answered.
func (c *conn) number(pm *wire.ProtocolMessage) {
	switch {
	case pm.HasMsgSerial || c.numbered == 0 && (!c.resumed || c.version != 0):
		c.numbered = max(c.numbered, 1)
	default:
		c.numbered = max(c.numbered+1, time.Now().UnixMicro())
		pm.MsgSerial = c.numbered
	}
}

// enter takes a frame into the window of un-acknowledged ones, and waits for room there. It is false for a repetition, and when the
// connection has ended.
func (c *conn) enter(pm *wire.ProtocolMessage, size int) (at place, ok bool) {
	if !c.acks.wait(c.g.cfg.MaxInflight, c.g.cfg.MaxInflightBytes) {
		return at, false
	}
	return c.acks.add(pm, size)
}

// ask hands a request to its shard. If the client has sent nothing else, the request is processed here, in a turn.
func (c *conn) ask(r *request) {
	in, ask := c.g.shardOf(r.hash).in, command{kind: doRequest, what: r}
	if len(c.in.ahead) == 0 {
		c.g.cfg.Turns.Begin()
		asked := in.tryPush(ask)
		c.g.cfg.Turns.End()
		if asked {
			return
		}
	}
	in.push(ask)
}

func (c *conn) checkPublish(pm *wire.ProtocolMessage) (*frame.Publish, *errcode.Error) {
	name, err := c.channelName(pm.Channel)
	if err != nil {
		return nil, err
	}
	changes := wire.Changes(pm.Messages)
	if !changes {
		err = c.mayPublish(pm.Channel, name, wire.ModePublish, auth.Publish)
	} else if name.Qualifier != "" {
		err = auth.Denied(auth.MessageUpdateOwn, name.Resource())
	}
	if err != nil {
		return nil, err
	}
	if pm.Params["_forceNack"] == "true" {
		return nil, errcode.New(errcode.ForcedNack)
	}
	if pm.TooMany {
		return nil, errcode.Errorf(errcode.TooManyMessages, "too many messages in one publish: the limit is %d", wire.MaxMessages)
	}
	messages, base, err := wire.Canonical(pm.Messages, wire.CanonicalOptions{MaxSize: c.maxSize()})
	if err != nil {
		return nil, c.measured(err)
	}
	if base == "" {
		base = c.id + ":" + strconv.FormatInt(pm.MsgSerial, 10)
	}
	if err := c.identity.MayPrivilege(messages, name.Resource()); err != nil {
		return nil, err
	}
	c.identity.Vouch(messages, name.Base)
	p := &frame.Publish{
		App: c.identity.App, Name: name.Channel(), ConnID: c.id, MsgSerial: pm.MsgSerial, ID: base, Messages: messages,
	}
	if changes {
		p.MaxBytes = c.maxSize()
		p.OwnOnly, err = c.identity.Change(&messages[0], name.Resource())
		return p, err
	}
	if p.Ephemeral, err = wire.Ephemeral(messages); err != nil {
		return nil, err
	}
	p.Ephemeral = p.Ephemeral || pm.Params["ephemeral"] == "true"
	return p, c.identity.Claim(messages)
}

// annotate serves an ANNOTATION: its annotations are published like messages.
func (c *conn) annotate(pm *wire.ProtocolMessage) { c.put(pm, c.checkAnnotations) }

func (c *conn) checkAnnotations(pm *wire.ProtocolMessage) (*frame.Publish, *errcode.Error) {
	name, err := c.channelName(pm.Channel)
	if err != nil {
		return nil, err
	}
	if err := c.mayPublish(pm.Channel, name, wire.ModeAnnotationPublish, auth.AnnotationPublish); err != nil {
		return nil, err
	}
	if pm.TooMany {
		return nil, errcode.Errorf(errcode.TooManyMessages, "too many annotations in one publish: the limit is %d", wire.MaxMessages)
	}
	messages, base, err := wire.CanonicalAnnotations(pm.Annotations, wire.CanonicalOptions{MaxSize: c.maxSize()})
	if err != nil {
		return nil, c.measured(err)
	}
	if base == "" {
		base = c.id + ":" + strconv.FormatInt(pm.MsgSerial, 10)
	}
	if err := c.identity.MayPrivilege(messages, name.Resource()); err != nil {
		return nil, err
	}
	c.identity.Vouch(messages, name.Base)
	return &frame.Publish{
		App: c.identity.App, Name: name.Channel(), ConnID: c.id, MsgSerial: pm.MsgSerial, ID: base, Messages: messages,
	}, c.identity.ClaimAnnotations(messages)
}

// maxSize is how many bytes one publish of the connection's app may have, as frame.Size counts them.
func (c *conn) maxSize() int { return c.gate.MaxMessageSize(c.g.cfg.MaxMessageSize) }

// measured counts a publish that was larger than that, and is the error as it came.
func (c *conn) measured(err *errcode.Error) *errcode.Error {
	if err.Code == errcode.TooLarge {
		c.gate.TooLarge(c.g.cfg.MaxMessageSize)
	}
	return err
}

// mayPublish asks the attachment of that name, or the capability where there is none.
func (c *conn) mayPublish(written string, name channelname.Name, mode wire.Flags, op auth.OpSet) *errcode.Error {
	if name.Meta() {
		return errcode.Errorf(errcode.NoCapability, "operation not permitted: nothing can be published on a metachannel, this is %q", written)
	}
	a := c.find(written)
	if a != nil && a.asked.Has(mode) {
		return nil
	}
	if !c.identity.Capability.Allows(name.Resource(), op) {
		return auth.Denied(op, name.Resource())
	}
	if a != nil {
		return errcode.Errorf(errcode.ModeNotRequested, "the attachment to %q was made without the mode %s", written, wire.ModeNames(mode))
	}
	return nil
}

// nack refuses a frame that takes a msgSerial, in its turn.
func (c *conn) nack(pm *wire.ProtocolMessage, err *errcode.Error) {
	c.tally.fault(err, len(pm.Messages)+len(pm.Annotations)+len(pm.Presence), false)
	at, ok := c.enter(pm, 0)
	if ok && c.acks.done(at, wire.Ack{}, err) {
		f := flushers.Get().(*flusher)
		c.settle(f, c.emit(f))
		flushers.Put(f)
	}
}
