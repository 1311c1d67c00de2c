package gatewaytest

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/gateway"
)

// slow keeps the owners from confirming registrations of a channel until the returned function is called.
func (w *world) slow(name string) (confirm func()) {
	w.owner.set(func(o *owner) {
		o.silent = func(m frame.ToOwner) bool { r, ok := m.(*frame.Register); return ok && r.Name == name }
	})
	return func() {
		w.t.Helper()
		var last heard
		w.owner.set(func(o *owner) {
			o.silent = nil
			for _, h := range o.heard {
				if r, ok := h.m.(*frame.Register); ok && r.Name == name {
					last = h
				}
			}
		})
		if last.m == nil {
			w.t.Fatalf("nothing was registered on %s", name)
		}
		w.owner.ToOwner(last.part, last.route, last.m)
	}
}

// told are the publishes and changes of members that the owners were sent, by msgSerial.
func (w *world) told() (serials []int64) {
	synctest.Wait()
	w.owner.set(func(o *owner) {
		for _, h := range o.heard {
			switch m := h.m.(type) {
			case *frame.Publish:
				serials = append(serials, m.MsgSerial)
			case *frame.PresenceChange:
				serials = append(serials, m.MsgSerial)
			}
		}
	})
	return serials
}

func (c *client) asksToAttach(name string, flags wire.Flags) {
	c.t.Helper()
	c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: name, Flags: flags}))
}

// A client that attaches and publishes without waiting hears what it published, whichever of the channel's names it uses.
func TestPublishBehindAnAttachIsHeard(t *testing.T) {
	for _, names := range [][2]string{{"room", "room"}, {"[?rewind=1]room", "room"}, {"room", "[?echo=true]room"}} {
		bubble(t, func(t *testing.T, w *world, format string) {
			w.warm("room", "other")
			c := w.connect(format + "&clientId=alice")
			defer c.close()
			confirm := w.slow("room")
			c.asksToAttach(names[0], 0)
			c.publish(names[1], 0, "a")
			c.publish("other", 1, "elsewhere")
			c.publish(names[1], 2, "b")
			if got := w.told(); !slices.Equal(got, []int64{1}) {
				t.Errorf("the owners were told %d before the attach was confirmed, want 1", got)
			}
			c.quiet()
			confirm()
			c.expect(wire.ActionAttached)
			if names[0] != "room" {
				c.expect(wire.ActionMessage)
				c.expect(wire.ActionMessage)
			} else {
				for _, want := range []string{"a", "b"} {
					if pm := c.expect(wire.ActionMessage); string(pm.Messages[0].Data) != want {
						t.Errorf("heard %s, want %s", pm.Messages[0].Data, want)
					}
				}
			}
			c.expectAnswers(wire.ActionAck, 0, 3)
			// Nothing waits where the channel is attached.
			w.owner.set(func(o *owner) { o.heard, o.manual = nil, true })
			c.publish(names[1], 3, "c")
			if got := w.told(); !slices.Equal(got, []int64{3}) {
				t.Errorf("the owners were told %d, want 3", got)
			}
		})
	}
}

// With other modes an attachment is confirmed again, and what comes behind that is heard by them.
func TestPublishBehindOtherModes(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		c.asksToAttach("room", wire.ModePublish)
		c.expect(wire.ActionAttached)
		c.asksToAttach("room", wire.ModePublish|wire.ModeSubscribe)
		c.publish("room", 0, "heard")
		c.asksToAttach("room", wire.ModePublish)
		c.publish("room", 1, "not heard")
		c.expect(wire.ActionAttached)
		for {
			pm := c.next()
			if pm.Action == wire.ActionMessage && string(pm.Messages[0].Data) == "not heard" {
				t.Error("heard a message behind the ATTACH without the mode subscribe")
			}
			if pm.Action == wire.ActionAck && pm.MsgSerial+int64(pm.Count) == 2 {
				return
			}
		}
	})
}

// Members enter, and a SYNC is answered, behind the ATTACH that comes before.
func TestPresenceBehindAnAttach(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		w.warm("room")
		c := w.connect(format + "&clientId=alice")
		defer c.close()
		confirm := w.slow("room")
		c.asksToAttach("room", 0)
		c.says(frame.Enter, "room", 0, "")
		c.send(wire.AppendSync(nil, c.f, "room", "", nil))
		c.send(wire.AppendSync(nil, c.f, "room", "", nil))
		if got := w.told(); len(got) > 0 {
			t.Errorf("the owners were told %d before the attach was confirmed", got)
		}
		confirm()
		c.expect(wire.ActionAttached)
		if pm := c.expect(wire.ActionPresence); int(pm.Presence[0].Action) != int(frame.Enter) {
			t.Errorf("heard %+v", pm.Presence)
		}
		if pm := c.expect(wire.ActionSync); len(pm.Presence) != 1 {
			t.Errorf("synced %+v", pm.Presence)
		}
		c.expect(wire.ActionAck)
		c.quiet()
	})
}

// Whatever becomes of an ATTACH, what came behind it goes on once.
func TestAttachEndsWhileAPublishWaits(t *testing.T) {
	refuse := func(why frame.Refusal) func(*world, *client) {
		return func(w *world, c *client) {
			r, h := await1(t, w.owner, func(r *frame.Register) bool { return r.Name == "room" })
			w.g.FromOwner(h.route.Node, h.part, h.route.Epoch, &frame.Refused{App: "demo", Name: "room", Version: r.Version, Why: why})
		}
	}
	for what, tc := range map[string]struct {
		then func(w *world, c *client)
		ends wire.Action // how the client is told, Heartbeat for nothing
	}{
		"refused":       {refuse(frame.TooManyChannels), wire.ActionError},
		"too fast":      {refuse(frame.OpenedTooFast), wire.ActionDetached},
		"given up":      {func(w *world, c *client) { time.Sleep(w.g.Config().AttachTimeout + tick) }, wire.ActionDetached},
		"detached":      {func(w *world, c *client) { c.send(wire.AppendDetach(nil, c.f, "room")) }, wire.ActionDetached},
		"closed":        {func(w *world, c *client) { c.send(wire.AppendClose(nil, c.f)) }, wire.ActionClosed},
		"gone":          {func(w *world, c *client) { c.close() }, wire.ActionHeartbeat},
		"another route": {func(w *world, c *client) { w.route(gateway.Route{Node: "n2", Epoch: 2, Session: 2}) }, wire.ActionAttached},
		"another layout": {func(w *world, c *client) {
			w.layout(2 * testPartitions)
			w.route(gateway.Route{Node: "n2", Epoch: 2, Session: 2})
		}, wire.ActionAttached},
	} {
		t.Run(what, func(t *testing.T) {
			bubble(t, func(t *testing.T, w *world, format string) {
				w.warm("room")
				c := w.connect(format)
				defer c.close()
				w.slow("room")
				c.asksToAttach("room", 0)
				for i := range 3 {
					c.publish("room", int64(i), "x")
				}
				if got := w.told(); len(got) > 0 {
					t.Errorf("the owners were told %d before the attach was confirmed", got)
				}
				tc.then(w, c)
				if got := w.told(); !slices.Equal(got, []int64{0, 1, 2}) {
					t.Errorf("the owners were told %d, want 0, 1, 2", got)
				}
				if tc.ends != wire.ActionHeartbeat {
					c.expect(tc.ends)
				}
				if tc.ends != wire.ActionClosed && tc.ends != wire.ActionHeartbeat {
					messages := 0
					for acked := 0; acked < 3; {
						if pm := c.next(); pm.Action == wire.ActionMessage {
							messages++
						} else {
							acked += pm.Count
						}
					}
					if want := map[wire.Action]int{wire.ActionAttached: 3}[tc.ends]; messages != want {
						t.Errorf("heard %d messages, want %d", messages, want)
					}
					c.quiet()
				}
				if n := w.g.Stats().Requests; n != 0 {
					t.Errorf("%d requests left", n)
				}
			})
		})
	}
}

// A publish that waits for an ATTACH has no more time than others.
func TestPublishBehindAnAttachWithoutOwner(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		w.unroute()
		began := time.Now()
		c.asksToAttach("room", 0)
		c.publish("room", 0, "a")
		c.publish("room", 1, "b")
		c.expect(wire.ActionDetached)
		if pm := c.expectAnswers(wire.ActionNack, 0, 2); pm.Error.Code != 50003 {
			t.Errorf("refused with %v", pm.Error)
		}
		if took := time.Since(began).Round(100 * time.Millisecond); took != w.g.Config().RequestTimeout {
			t.Errorf("after %v", took)
		}
	})
}

// Members leave before what their client publishes behind the DETACH.
func TestPublishBehindADetach(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		w.warm("room")
		c := w.connect(format + "&clientId=alice")
		defer c.close()
		c.attach("room", nil)
		c.says(frame.Enter, "room", 0, "")
		c.expect(wire.ActionPresence)
		c.expect(wire.ActionAck)
		w.owner.set(func(o *owner) { o.heard = nil })
		both := w.stall("room")
		c.send(wire.AppendDetach(nil, c.f, "room"))
		c.publish("room", 1, "bye")
		both()
		c.expect(wire.ActionDetached)
		c.expect(wire.ActionAck)
		var order []string
		w.owner.set(func(o *owner) {
			for _, h := range o.heard {
				switch m := h.m.(type) {
				case *frame.Register:
					for _, h := range m.Holds {
						order = append(order, fmt.Sprint("hold ", h.State == frame.HoldOver))
					}
				case *frame.Publish:
					order = append(order, "publish")
				}
			}
		})
		if want := []string{"hold true", "publish"}; !slices.Equal(order, want) {
			t.Errorf("the owner was told %q, want %q", order, want)
		}
	})
}
