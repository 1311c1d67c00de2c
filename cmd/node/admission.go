package node

import (
	"innkeeper/channel/frame"
	"innkeeper/transport/limits/enforcer"
	"innkeeper/transport/limits/resources"
)

// room says whether there is memory for something that a channel is to keep.
func (b *boot) room(bytes int) bool {
	return b.node.opts.Resources.Admit(resources.Message, bytes) == nil
}

// openings is the admission of channels: by this node's memory first, then by the limits of apps and accounts.
type openings struct {
	*enforcer.Enforcer
	guard *resources.Guard
}

// Limited implements channel.Admission.
func (o openings) Limited(app string) bool {
	return o.guard.Short(resources.Channel) || o.Enforcer.Limited(app)
}

// Ask implements channel.Admission.
func (o openings) Ask(app string, done func(frame.Refusal)) {
	if o.guard.Admit(resources.Channel, 0) != nil {
		done(frame.Busy)
		return
	}
	o.Enforcer.Ask(app, done)
}

// retained bounds the memory for state events that a target is behind with: clients that are there go on making them, so no
// gate can. A quarter of what the process may use is the most.
func (b *boot) retained(most int) int {
	quarter := int(b.node.opts.Resources.Stats().MemoryLimit / 4)
	if quarter == 0 || most <= quarter {
		return most
	}
	b.log.Info("state_events.retention_max_bytes is lowered to a quarter of the memory limit of this process", "bytes", quarter)
	return quarter
}

// slowBytes may wait for a client while the node runs out of memory.
const slowBytes = 64 << 10

// relieve disconnects slow clients when their outboxes fill the memory. The boot calls stop at its end.
func (b *boot) relieve() (stop func()) {
	return b.node.opts.Resources.Relieve(func() {
		if n := b.gateway.Shed(slowBytes); n > 0 {
			b.log.Warn("disconnecting slow clients: the node is low on memory", "clients", n)
		}
	})
}
