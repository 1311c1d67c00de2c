package gatewaytest

import (
	"maps"
	"testing"
	"testing/synctest"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
)

// TestPublishesCountWhenAccepted: a message counts as published when its channel has accepted it, also if its client has gone meanwhile, and as
// refused when it has not.
func TestPublishesCountWhenAccepted(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		counted := func(accepted, refused uint64) {
			t.Helper()
			s, all := maps.Collect(w.g.Metered)["demo"], w.g.Stats().MessagesIn
			if s.Realtime != accepted || s.RealtimeBytes != accepted*uint64(len("m")+len("text")) || all != accepted || s.RealtimeRefused != refused || s.RealtimeFailed != 0 {
				t.Errorf("%+v and %d in all are counted, want %d accepted and %d refused", s, all, accepted, refused)
			}
		}
		c := w.open(format)
		c.expect(wire.ActionConnected)
		c.publish("room", 0, "text", "text")
		c.expect(wire.ActionAck)
		counted(2, 0)
		w.owner.set(func(o *owner) { o.refuse = frame.TooFast })
		c.publish("room", 1, "text")
		c.expect(wire.ActionNack)
		counted(2, 1)

		w.owner.set(func(o *owner) { o.refuse, o.manual, o.heard = frame.Accepted, true, nil })
		c.publish("room", 2, "text")
		p, h := await1(t, w.owner, anyOf[*frame.Publish])
		c.close()
		synctest.Wait()
		w.g.CountPublished(p.App, p.Usage())
		w.g.FromOwner(h.route.Node, h.part, h.route.Epoch, &frame.Published{Req: p.Req, Serial: "01700000000000-009@test"})
		synctest.Wait()
		counted(3, 1)
	})
}
