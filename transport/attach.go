package transport

import (
	"strings"

	"innkeeper/cluster/ring"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/auth"
	"innkeeper/transport/channelname"
	"innkeeper/transport/errcode"
)

// find is the connection's attachment of that name, nil if there is none.
func (c *conn) find(name string) *attachment { return c.attachments.find(name) }

// attach serves an ATTACH: it checks what the connection alone can check and leaves the rest to the channel's shard.
func (c *conn) attach(pm *wire.ProtocolMessage) {
	order, err := c.checkAttach(pm)
	if err != nil {
		// The client takes the channel as failed, so what it held there before must not go on counting.
		if a := c.find(pm.Channel); a != nil {
			c.failChannel(a, err)
			return
		}
		c.reply(func(dst []byte) []byte { return wire.AppendChannelError(dst, c.format, pm.Channel, err) })
		return
	}
	a := order.a
	a.asked, a.demand = order.granted, order.demand
	a.orders++
	order.number = a.orders
	c.g.shardOf(a.hash).in.push(command{kind: doAttach, what: order})
}

// failChannel ends an attachment with an error. The channel's shard tells the client, since the answers to what it asked
// before come from there: the last word is what the client goes by.
func (c *conn) failChannel(a *attachment, err *errcode.Error) {
	c.forget(a.name)
	c.g.shardOf(a.hash).in.push(command{kind: doInspect, what: func(s *shard) { s.fail(a, err) }})
}

// fail ends an attachment, and its connection's members with it.
func (s *shard) fail(a *attachment, err *errcode.Error) {
	s.leave(a, true)
	s.sendNew(a.conn, func(dst []byte) []byte { return wire.AppendChannelError(dst, a.conn.format, a.name, err) })
}

// demand is what a client's ATTACH asks for, whatever it may have: each AUTH is held against it again.
type demand struct {
	modes  wire.Flags
	params map[string]string // of the qualifier and the frame, those that are understood; not written to any more
}

// understoodParams are the params that an ATTACH may have an effect with. Others are let go with the frame: they may be as
// large as it.
var understoodParams = []string{"modes", "occupancy", "rewind", "rewindLimit", "delta", "appendMode", "echo"}

// paramBytes is the longest value of a param that is kept. All modes have some 150 bytes.
const paramBytes = 1024

// understood is what to keep of an ATTACH's params, nil for none.
func understood(params map[string]string) (kept map[string]string, err *errcode.Error) {
	for _, key := range understoodParams {
		value, ok := params[key]
		switch {
		case !ok:
			continue
		case len(value) > paramBytes:
			return nil, errcode.Errorf(errcode.BadParamValue, "the channel param %s has %d bytes, the limit is %d", key, len(value), paramBytes)
		case kept == nil:
			kept = make(map[string]string, min(len(params), len(understoodParams)))
		}
		kept[key] = value
	}
	return kept, nil
}

// order is what a demand comes to by what the connection may do now.
func (c *conn) order(name channelname.Name, d demand) *attachOrder {
	ops := c.identity.Capability.Ops(name.Resource())
	o := &attachOrder{
		demand:  d,
		granted: d.modes & wire.FlagsOf(ops.Modes()),
		noEcho:  d.params["echo"] == "false" || c.noEcho && d.params["echo"] != "true",
	}
	if which, ok := wire.ParseOccupancy(d.params["occupancy"]); ok && ops.Has(auth.ChannelMetadata) && o.granted.Has(wire.ModeSubscribe) {
		o.watch = &watch{which: which}
	}
	o.wants = parseWishes(name, d.params, o.granted)
	o.params = recognised(d.params, o)
	return o
}

func (c *conn) checkAttach(pm *wire.ProtocolMessage) (*attachOrder, *errcode.Error) {
	name, err := c.attachName(pm.Channel)
	if err != nil {
		return nil, err
	}
	d := demand{}
	if d.params, err = understood(mergeParams(name.Params, pm.Params)); err != nil {
		return nil, err
	}
	d.modes = wire.RequestedModes(d.params, pm.Flags)
	d.narrow(name)
	order := c.order(name, d)
	order.serial = serialOf(pm)
	if order.granted == 0 {
		return nil, errcode.Errorf(errcode.NoCapability, "the key's capability on %q grants none of the requested modes", name.Resource())
	}
	if order.rewind, err = parseRewind(d.params); err != nil {
		return nil, err
	}
	if order.serial != "" || pm.Flags.Has(wire.FlagAttachResume) {
		order.rewind = nil // the client returns to the channel and has received its past before
	}
	if _, ok := wire.ParseOccupancy(d.params["occupancy"]); ok && !c.identity.Capability.Allows(name.Resource(), auth.ChannelMetadata) {
		return nil, auth.Denied(auth.ChannelMetadata, name.Resource())
	}
	if order.a = c.find(pm.Channel); order.a == nil {
		most := c.g.cfg.MaxChannels
		if c.attachments.len() >= most {
			c.forgetFailed()
		}
		if c.attachments.len() >= most {
			return nil, errcode.Errorf(errcode.TooManyChannels,
				"a connection may attach to %d channels at most (channels.per_connection); detach from some, or use another connection", most)
		}
		order.a = c.newAttachment(pm.Channel, name)
	}
	return order, nil
}

// serialBytes is more than any channelSerial has. Owners do not read what follows, and a frame to them has no room for all that a
// client may send.
const serialBytes = 256

// serialOf is the channelSerial of an ATTACH.
func serialOf(pm *wire.ProtocolMessage) string {
	if len(pm.ChannelSerial) <= serialBytes {
		return pm.ChannelSerial
	}
	return strings.Clone(pm.ChannelSerial[:serialBytes])
}

func (c *conn) newAttachment(written string, name channelname.Name) *attachment {
	key := channelKey{c.identity.App, name.Channel()}
	if key.name == written {
		written = key.name
	}
	a := &attachment{conn: c, key: key, name: written, hash: ring.Hash(key.app, key.name), names: c.attachments.namesOf(key)}
	if a.names == nil {
		a.names = new(names)
	}
	c.attachments.add(a)
	c.countAttachments()
	return a
}

// channelName takes a name apart and refuses the views that are not served.
func (c *conn) channelName(written string) (channelname.Name, *errcode.Error) {
	name, err := channelname.Parse(written)
	switch {
	case err != nil:
		return name, err
	case name.Meta():
		return name, c.g.metachannel(c.identity.App, name)
	case name.Qualifier == channelname.QualifierFilter:
		return name, errcode.Errorf(errcode.BadChannelName, "a filtered channel can only be subscribed to: use %q for this", name.Base)
	}
	return name, nil
}

// mergeParams is the params of a qualifier overridden by those of the frame.
func mergeParams(qualifier, frame map[string]string) map[string]string {
	if len(qualifier) == 0 {
		return frame
	}
	for k, v := range frame {
		qualifier[k] = v
	}
	return qualifier
}

// recognised is what ATTACHED repeats: the params that have an effect here, as applied. Nil when there are none.
func recognised(params map[string]string, o *attachOrder) map[string]string {
	var out map[string]string
	put := func(key, value string) {
		if out == nil {
			out = make(map[string]string, 1)
		}
		out[key] = value
	}
	if _, ok := params["modes"]; ok {
		put("modes", wire.ModeNames(o.granted))
	}
	if o.watch != nil {
		put("occupancy", params["occupancy"])
	}
	for _, key := range []string{"rewind", "rewindLimit"} {
		if v, ok := params[key]; ok {
			put(key, v)
		}
	}
	if o.wants != nil && o.wants.deltas {
		put("delta", "vcdiff")
	}
	if o.wants != nil && o.wants.wholeAppends {
		put("appendMode", "full")
	}
	if v := params["echo"]; v == "true" || v == "false" {
		put("echo", v)
	}
	return out
}

// detach serves a DETACH. One that finds nothing is answered like any other.
func (c *conn) detach(pm *wire.ProtocolMessage) {
	if a := c.forget(pm.Channel); a != nil {
		c.g.shardOf(a.hash).in.push(command{kind: doDetach, what: a})
		return
	}
	c.reply(func(dst []byte) []byte { return wire.AppendDetached(dst, c.format, pm.Channel, nil) })
}

// attachedBytes is the room in a connection's outbox for the answer to one ATTACH.
const attachedBytes = 512

// countAttachments publishes the number of attachments. Owners that were unavailable for a moment answer all that waited at
// once, so the outbox grows with it: otherwise a connection with thousands of channels would end on every such burst.
func (c *conn) countAttachments() {
	n := c.attachments.len()
	c.opened.Store(int32(n))
	c.out.allow(n * attachedBytes)
}

// forget takes the attachment of that name off the list and returns it, nil if there is none.
func (c *conn) forget(name string) *attachment {
	a := c.attachments.remove(name)
	c.countAttachments()
	return a
}

// forgetFailed takes attachments off the list whose ATTACH was refused or given up: clients do not detach from channels that
// are failed or suspended.
func (c *conn) forgetFailed() {
	if !c.failures.Swap(false) {
		return
	}
	for i := c.attachments.len() - 1; i >= 0; i-- { // forget moves only those behind it
		if a := c.attachments.list[i]; a.hasFailed() {
			c.forget(a.name)
		}
	}
}

// leaveChannels tells the shards that the connection is gone: its attachments stop counting at once.
func (c *conn) leaveChannels() {
	if c.attachments.len() == 0 {
		return
	}
	gone := make([][]*attachment, len(c.g.shards))
	for _, a := range c.attachments.list {
		i := c.g.shardIndex(a.hash)
		gone[i] = append(gone[i], a)
	}
	c.attachments = attachments{}
	c.countAttachments()
	for i, list := range gone {
		if len(list) > 0 {
			c.g.shards[i].in.push(command{kind: doGone, what: list})
		}
	}
}
