package gatewaytest

import (
	"fmt"
	"testing"

	"innkeeper/transport/ably/wire"
	"innkeeper/transport/gateway"
)

// A client may attach to thousands of channels and read the answers later, even if all of them come at once.
func TestThousandsOfChannelsOnOneConnection(t *testing.T) {
	const channels = 3000
	w := newWorld(t, false, func(c *gateway.Config) { c.MaxChannels, c.OutboxBytes = channels, 64<<10 })
	defer w.close()
	w.unroute()
	c := w.connect("format=json")
	for i := range channels {
		c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: fmt.Sprint("room", i)}))
	}
	eventually(t, "all are requested", func() bool { return w.g.Stats().Attachments == channels })
	w.route(gateway.Route{Node: "n1", Epoch: 1, Session: 2})
	for range channels {
		c.expect(wire.ActionAttached)
	}
	c.quiet()
	c.close()
	eventually(t, "all are left", func() bool { return w.g.Stats().Attachments == 0 })
}
