package gatewaytest

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway"
	"innkeeper/transport/limits"
)

// answer plays the owner's answer to a change that it only recorded.
func (w *world) answer(m *frame.PresenceChange, h heard, why frame.Refusal) {
	published := &frame.Published{Req: m.Req, Refusal: why}
	if why == frame.Accepted {
		var d *frame.Delivery
		w.owner.set(func(o *owner) { d = o.change(m) })
		w.g.FromOwner(h.route.Node, h.part, h.route.Epoch, d)
		published.Serial = d.Serial
	}
	w.g.FromOwner(h.route.Node, h.part, h.route.Epoch, published)
}

// A client that says that it leaves, or enters, and detaches without waiting hears what became of it: an owner that was asked
// answers, and one that cannot be reached any more is not asked again, since it would let in who has left. Who meant to
// leave has left either way.
func TestDetachWhileAChangeIsUnderWay(t *testing.T) {
	for what, tc := range map[string]struct {
		then    func(w *world, m *frame.PresenceChange, h heard)
		entered int // code of the answer to an enter, 0 for an ACK
	}{
		"answered":      {func(w *world, m *frame.PresenceChange, h heard) { w.answer(m, h, frame.Accepted) }, 0},
		"refused":       {func(w *world, m *frame.PresenceChange, h heard) { w.answer(m, h, frame.TooManyMembers) }, 91003},
		"not its owner": {func(w *world, m *frame.PresenceChange, h heard) { w.answer(m, h, frame.NotOwner) }, 91001},
		"another session": {func(w *world, m *frame.PresenceChange, h heard) {
			w.route(gateway.Route{Node: "n1", Epoch: 2, Session: 2})
		}, 91001},
		"another layout": {func(w *world, m *frame.PresenceChange, h heard) { w.layout(2 * testPartitions) }, 91001},
		"no answer":      {func(w *world, m *frame.PresenceChange, h heard) { time.Sleep(11 * time.Second) }, 50003},
	} {
		for _, action := range []frame.PresenceAction{frame.Leave, frame.Enter} {
			t.Run(what, func(t *testing.T) {
				bubble(t, func(t *testing.T, w *world, format string) {
					w.warm("room")
					c := w.connect(format)
					defer c.close()
					c.attach("room", nil)
					c.says(frame.Enter, "room", 0, "alice")
					c.expect(wire.ActionPresence)
					c.expect(wire.ActionAck)
					w.owner.set(func(o *owner) { o.heard, o.manual = nil, true })
					c.says(action, "room", 1, "alice")
					m, h := await1(t, w.owner, anyOf[*frame.PresenceChange])
					c.send(wire.AppendDetach(nil, c.f, "room"))
					c.expect(wire.ActionDetached)
					held(t, w, func(h frame.Hold) bool { return h.State == frame.HoldOver })
					tc.then(w, m, h)
					want := tc.entered
					if action == frame.Leave {
						want = 0
					}
					pm := c.next()
					if want == 0 && (pm.Action != wire.ActionAck || pm.MsgSerial != 1) ||
						want != 0 && (pm.Action != wire.ActionNack || pm.Error.Code != want) {
						t.Errorf("action %d: got %v %v, want code %d", action, pm.Action, pm.Error, want)
					}
					w.owner.set(func(o *owner) { o.heard, o.manual = nil, false })
					w.route(gateway.Route{Node: "n1", Epoch: 3, Session: 3})
					synctest.Wait()
					for _, m := range heardOf[*frame.PresenceChange](w.owner) {
						t.Errorf("it is asked again: %+v", m)
					}
				})
			})
		}
	}
}

// Changes that were not sent yet are settled with the DETACH.
func TestDetachWithoutAnOwner(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		w.warm("room")
		c := w.connect(format)
		defer c.close()
		c.attach("room", nil)
		c.says(frame.Enter, "room", 0, "alice")
		c.expect(wire.ActionPresence)
		c.expect(wire.ActionAck)
		w.unroute()
		begun := time.Now()
		c.says(frame.Leave, "room", 1, "alice")
		c.says(frame.Update, "room", 2, "bob")
		c.says(frame.Leave, "room", 3, "carol")
		c.send(wire.AppendDetach(nil, c.f, "room"))
		c.expect(wire.ActionDetached)
		for serial, action := range []wire.Action{1: wire.ActionAck, 2: wire.ActionNack, 3: wire.ActionAck} {
			if serial == 0 {
				continue
			}
			if pm := c.expect(action); pm.MsgSerial != int64(serial) {
				t.Errorf("got %d, want %d", pm.MsgSerial, serial)
			}
		}
		if took := time.Since(begun); took > time.Second {
			t.Errorf("it took %v", took)
		}
		w.owner.set(func(o *owner) { o.heard = nil })
		w.route(gateway.Route{Node: "n1", Epoch: 2, Session: 2})
		synctest.Wait()
		for _, m := range heardOf[*frame.PresenceChange](w.owner) {
			t.Errorf("asked for %+v", m)
		}
	})
}

// A name under which the connection cannot have members does not keep those that it has under another.
func TestOtherNameWithoutPresence(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		c := w.connect(format + "&clientId=alice")
		defer c.close()
		const other = "[?echo=false]room"
		c.attach("room", nil)
		c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: other, Flags: wire.ModeSubscribe}))
		c.expect(wire.ActionAttached)
		c.says(frame.Enter, "room", 0, "")
		c.expect(wire.ActionPresence)
		c.expect(wire.ActionAck)
		// The one without members goes and comes, and nobody leaves.
		c.send(wire.AppendDetach(nil, c.f, other))
		c.expect(wire.ActionDetached)
		w.owner.set(func(o *owner) { o.heard = nil })
		w.route(gateway.Route{Node: "n1", Epoch: 2, Session: 2})
		if h := held(t, w, func(h frame.Hold) bool { return h.ConnID == c.id }); h.State != frame.HoldHere || len(h.Members) != 1 {
			t.Errorf("%+v", h)
		}
		c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: other, Flags: wire.ModeSubscribe}))
		c.expect(wire.ActionAttached)
		c.send(wire.AppendDetach(nil, c.f, "room"))
		c.expect(wire.ActionDetached)
		if h := held(t, w, func(h frame.Hold) bool { return h.State != frame.HoldHere }); h.ConnID != c.id || h.State != frame.HoldOver {
			t.Errorf("%+v", h)
		}
	})
}

// Members leave with the last attachment that has the mode presence, whether it ends or loses the mode: nothing else could let
// them leave any more.
func TestMembersLeaveWithTheMode(t *testing.T) {
	const other = "[?echo=false]room"
	subscribe := func(c *client, name string) {
		c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: name, Flags: wire.ModeSubscribe}))
	}
	for how, loses := range map[string]func(c *client, issue issuer){
		"by ATTACH": func(c *client, _ issuer) {
			subscribe(c, other)
			c.expect(wire.ActionAttached)
			c.publish("room", 1, "the other one keeps it")
			c.expect(wire.ActionMessage)
			c.expect(wire.ActionAck)
			subscribe(c, "room")
		},
		"by AUTH": func(c *client, issue issuer) {
			c.auth(issue("demo.root", "alice", 0, `{"*":["subscribe"]}`))
			c.expect(wire.ActionConnected)
			c.expect(wire.ActionAttached)
		},
	} {
		t.Run(how, func(t *testing.T) {
			tokenBubble(t, func(t *testing.T, w *world, format string, issue issuer) {
				c := w.connect(withToken(format, issue("demo.root", "alice", 0, "")))
				defer c.close()
				c.attach("room", nil)
				c.attach(other, nil)
				c.says(frame.Enter, "room", 0, "")
				c.expect(wire.ActionPresence)
				c.expect(wire.ActionPresence)
				c.expect(wire.ActionAck)
				w.owner.set(func(o *owner) { o.heard = nil })
				loses(c, issue)
				if h := held(t, w, func(h frame.Hold) bool { return h.ConnID == c.id }); h.State != frame.HoldOver {
					t.Errorf("%+v", h)
				}
				// AUTH updates the two attachments separately, so the members of the first can arrive before the second is confirmed.
				pm := c.next()
				if pm.Action == wire.ActionSync {
					pm = c.next()
				}
				if pm.Action != wire.ActionAttached {
					t.Errorf("got %v %+v, want ATTACHED", pm.Action, pm)
				}
			})
		})
	}
}

// An enter that waits for the answer to an ATTACH does not outlive the mode that it needs.
func TestEnterThatWaitsWhileTheModeIsLost(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		c := w.connect(format + "&clientId=alice")
		defer c.close()
		w.unroute()
		c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "room"}))
		c.says(frame.Enter, "room", 0, "")
		c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "room", Flags: wire.ModeSubscribe}))
		synctest.Wait()
		w.route(gateway.Route{Node: "n1", Epoch: 2, Session: 2})
		c.expect(wire.ActionAttached)
		if pm := c.expect(wire.ActionNack); pm.Error.Code != errcode.PresenceState {
			t.Errorf("got %v", pm.Error)
		}
		for _, m := range heardOf[*frame.PresenceChange](w.owner) {
			t.Errorf("the owner is asked: %+v", m)
		}
	})
}

// A channel that may not open leaves nothing behind of a connection that was resumed.
func TestTurnedAwayAfterAResume(t *testing.T) {
	for _, why := range []frame.Refusal{frame.TooManyChannels, frame.OpenedTooFast} {
		bubble(t, func(t *testing.T, w *world, format string) {
			first := w.open(format)
			key := first.expect(wire.ActionConnected).Details.ConnectionKey
			first.close()
			w.owner.set(func(o *owner) { o.manual = true })
			c := w.connect(format + "&resume=" + key)
			defer c.close()
			c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "room"}))
			r, h := await1(t, w.owner, func(r *frame.Register) bool { return r.Name == "room" })
			if len(r.Holds) != 1 || r.Holds[0].State != frame.HoldHere {
				t.Fatalf("claimed %+v", r.Holds)
			}
			c.says(frame.Enter, "room", 0, "alice") // waits for the ATTACH
			synctest.Wait()
			w.g.FromOwner(h.route.Node, h.part, h.route.Epoch, &frame.Refused{App: "demo", Name: "room", Version: r.Version, Why: why})
			if pm := c.next(); pm.Error == nil || pm.Channel != "room" {
				t.Errorf("told %+v", pm)
			}
			if h := held(t, w, func(h frame.Hold) bool { return h.State != frame.HoldHere }); h.State != frame.HoldOver || h.ConnID != c.id {
				t.Errorf("%+v", h)
			}
			if pm := c.expect(wire.ActionNack); pm.Error.Code != 91001 {
				t.Errorf("the enter: %v", pm.Error)
			}
			w.owner.set(func(o *owner) { o.heard, o.manual = nil, false })
			w.route(gateway.Route{Node: "n1", Epoch: 2, Session: 2})
			synctest.Wait()
			for _, s := range heardOf[*frame.Snapshot](w.owner) {
				if len(s.Registers) > 0 {
					t.Errorf("still held: %+v", s.Registers)
				}
			}
		})
	}
}

// withLimits is a gateway with limits of the test's app.
func withLimits(set limits.Set) func(*gateway.Config) {
	return func(cfg *gateway.Config) {
		cfg.Limiters = limits.NewLimiters()
		cfg.Limiters.Set(limits.Config{Sets: map[limits.Scope]limits.Set{limits.AppScope("demo"): set}, Account: func(string) string { return "" }})
	}
}

// Members that enter and update count towards the rates of the connection and of its app, and nobody is kept from leaving.
func TestChangesOfMembersHaveRates(t *testing.T) {
	for name, code := range map[limits.Name]int{limits.ConnectionInRate: 42911, limits.MessageRate: 42917} {
		var set limits.Set
		set[name].Hard = 4
		bubbleWith(t, withLimits(set), func(t *testing.T, w *world, format string) {
			c := w.connect(format)
			defer c.close()
			c.attach("room", nil)
			serial := int64(0)
			say := func(want int, action frame.PresenceAction, clients ...string) {
				t.Helper()
				var list []frame.Member
				for _, client := range clients {
					list = append(list, frame.Member{Action: action, ClientID: client})
				}
				c.send(wire.AppendClientPresence(nil, c.f, "room", serial, list...))
				if want == 0 {
					c.expect(wire.ActionPresence)
					c.expect(wire.ActionAck)
				} else if pm := c.expect(wire.ActionNack); pm.Error.Code != want || pm.MsgSerial != serial {
					t.Errorf("%v: %d: %v", name, pm.MsgSerial, pm.Error)
				}
				serial++
			}
			say(0, frame.Enter, "a", "b", "c")
			say(0, frame.Update, "a")
			say(code, frame.Update, "a")
			say(code, frame.Enter, "d", "e")
			say(0, frame.Leave, "b", "c")
			c.publish("room", serial, "as a message")
			c.expect(wire.ActionNack)
			serial++
			time.Sleep(time.Second)
			say(0, frame.Enter, "f")
			var there []string
			w.owner.set(func(o *owner) { there = clientsOf(o.members["room"]) })
			if slices.Sort(there); !slices.Equal(there, []string{"a", "f"}) {
				t.Errorf("%v are present", there)
			}
		})
	}
}

// Who says that members leave far more often than he may publish is ended as anybody else.
func TestFloodOfLeaves(t *testing.T) {
	var set limits.Set
	set[limits.ConnectionInRate].Hard = 1
	bubbleWith(t, withLimits(set), func(t *testing.T, w *world, format string) {
		c := w.connect(format + "&clientId=alice")
		defer c.close()
		c.attach("room", nil)
		for i := range int64(flood) {
			c.says(frame.Leave, "room", i, "")
			c.expect(wire.ActionPresence) // this owner tells of everything
			c.expect(wire.ActionAck)
		}
		c.says(frame.Leave, "room", flood, "")
		if pm := c.expect(wire.ActionError); pm.Error.Code != 42920 {
			t.Errorf("%v", pm.Error)
		}
		c.ends()
	})
}

// A client that comes back enters all its members at once, under the ids that they had: none is refused for the connection's
// rate, which new members have to themselves.
func TestReentriesAreNotTooFast(t *testing.T) {
	var set limits.Set
	set[limits.ConnectionInRate].Hard = 4
	bubbleWith(t, withLimits(set), func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		c.attach("room", nil)
		for serial := range int64(17) {
			m := frame.Member{Action: frame.Enter, ClientID: strconv.FormatInt(serial, 10)}
			if serial < 12 {
				m.ID = c.id + ":0:" + m.ClientID
			}
			c.send(wire.AppendClientPresence(nil, c.f, "room", serial, m))
			if serial < 16 {
				c.expect(wire.ActionPresence)
				c.expect(wire.ActionAck)
			} else if pm := c.expect(wire.ActionNack); pm.Error.Code != 42911 {
				t.Errorf("got %v", pm.Error)
			}
		}
	})
}
