package gatewaytest

import (
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
)

// TestUnansweredLeaveIsNotUndone: a client says that a member leaves, and its socket breaks before the answer. When it resumes,
// the owner must not be told of the member again: it would enter anew, and the leave that the client repeats would be refused.
func TestUnansweredLeaveIsNotUndone(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		first := w.open(format)
		connected := first.expect(wire.ActionConnected)
		first.attach("room", nil)
		for serial, client := range []string{"alice", "bob"} {
			first.says(frame.Enter, "room", int64(serial), client)
			first.expect(wire.ActionPresence)
			first.expect(wire.ActionAck)
		}
		w.owner.set(func(o *owner) {
			o.heard = nil
			o.silent = func(m frame.ToOwner) bool { _, ok := m.(*frame.PresenceChange); return ok }
		})
		first.says(frame.Leave, "room", 2, "alice")
		await1(t, w.owner, anyOf[*frame.PresenceChange])
		first.close()
		held(t, w, func(h frame.Hold) bool { return h.State == frame.HoldLost })

		c := w.connect(format + "&resume=" + connected.Details.ConnectionKey)
		defer c.close()
		c.attach("room", nil)
		h := held(t, w, func(h frame.Hold) bool { return h.ConnID == connected.ConnectionID && h.State == frame.HoldHere })
		if got := clientsOf(h.Members); len(got) != 1 || got[0] != "bob" || h.Whole {
			t.Errorf("the owner is told of %q, all that there are: %v", got, h.Whole)
		}
	})
}
