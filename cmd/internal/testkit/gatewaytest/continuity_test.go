package gatewaytest

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/gateway"
)

// speak has the owner keep a publish that this gateway is not told of.
func (w *world) speak(name string, texts ...string) (serials []string) {
	w.owner.set(func(o *owner) {
		for _, text := range texts {
			d := o.keep(&frame.Publish{App: "demo", Name: name, ConnID: "elsewhere", ID: "id-" + text, Messages: []frame.Message{{Name: text}}})
			serials = append(serials, d.Serial)
		}
	})
	return serials
}

// hears expects one message each, in this order.
func (c *client) hears(names ...string) {
	c.t.Helper()
	for _, want := range names {
		if pm := c.expect(wire.ActionMessage); pm.Messages[0].Name != want {
			c.t.Fatalf("heard %q, want %q", pm.Messages[0].Name, want)
		}
	}
}

func (c *client) reattach(name, serial string) *wire.ProtocolMessage {
	c.t.Helper()
	c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: name, ChannelSerial: serial}))
	return c.expect(wire.ActionAttached)
}

func TestClientComesBackWithItsSerial(t *testing.T) {
	for _, page := range []int{100, 2} { // publishes in one answer of the owner
		bubble(t, func(t *testing.T, w *world, format string) {
			w.owner.set(func(o *owner) { o.page = page })
			serials := w.speak("room", "a", "b", "c", "d", "e")
			c := w.connect(format)
			defer c.close()
			pm := c.reattach("room", serials[0])
			if !pm.Flags.Has(wire.FlagResumed|wire.FlagHasBacklog) || pm.Error != nil || pm.ChannelSerial != serials[0] {
				t.Errorf("%+v, error %v: want resumed, where the client stands", pm, pm.Error)
			}
			c.hears("b", "c", "d", "e")
			c.publish("room", 0, "x") // named m
			c.hears("m")
			c.expect(wire.ActionAck)

			// Others on the channel hear nothing of it again.
			d := w.connect(format)
			defer d.close()
			if pm := d.reattach("room", serials[4]); !pm.Flags.Has(wire.FlagResumed | wire.FlagHasBacklog) {
				t.Errorf("%+v", pm)
			}
			d.hears("m")
			c.quiet()
			d.quiet()
		})
	}
}

// Who comes back to far more than its outbox holds, and reads all the time, gets all of that however slowly it reads: on
// several channels, in pages larger than the outbox, and for longer than an ATTACH may take. What it has no room for is not
// asked for.
func TestSlowReaderComesBackToMuch(t *testing.T) {
	for _, page := range []int{4, 1000} {
		bubbleWith(t, func(c *gateway.Config) { c.OutboxBytes = 80 << 10 }, func(t *testing.T, w *world, format string) {
			const missed = 100
			rooms := []string{"a", "b", "c", "d", "e", "f"}
			text := func(i int) string { return fmt.Sprintf("%03d", i) + strings.Repeat("x", 4000) }
			first := map[string]string{}
			for _, name := range rooms {
				for i := range missed + 1 {
					if serial := w.speak(name, text(i))[0]; i == 0 {
						first[name] = serial
					}
				}
			}
			w.owner.set(func(o *owner) { o.page = page })
			c := w.connect(format)
			defer c.close()
			for _, name := range rooms {
				c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: name, ChannelSerial: first[name]}))
			}
			asked := func() int { return len(heardOf[*frame.History](w.owner)) }
			time.Sleep(time.Second)
			before := asked()
			time.Sleep(5 * time.Second)
			if n := asked() - before; n > 0 {
				t.Errorf("%d pages were asked for of which nothing could be sent", n)
			}
			began, heard := time.Now(), map[string]int{}
			for i := range len(rooms) * (missed + 1) {
				pm := c.next()
				switch n := heard[pm.Channel]; {
				case n == 0 && (pm.Action != wire.ActionAttached || !pm.Flags.Has(wire.FlagResumed|wire.FlagHasBacklog)),
					n > 0 && (pm.Action != wire.ActionMessage || pm.Messages[0].Name != text(n)):
					t.Fatalf("frame %d, %d of %q: %v, error %v", i, n, pm.Channel, pm.Action, pm.Error)
				}
				heard[pm.Channel]++
				time.Sleep(20 * time.Millisecond)
			}
			if n := asked(); n > 300 { // a page for a quarter of an outbox is 120 of 20 KB
				t.Errorf("%d pages were asked for", n)
			}
			if took := time.Since(began); took < w.g.Config().AttachTimeout {
				t.Errorf("all was there after %v", took)
			}
			for i, name := range rooms {
				c.publish(name, int64(i), "live")
				c.hears("m")
				c.expect(wire.ActionAck)
			}
			c.quiet()
		})
	}
}

// A client that begins with the last messages of many channels gets them as it reads, although its outbox holds only some.
func TestRewindOfManyChannels(t *testing.T) {
	bubbleWith(t, func(c *gateway.Config) { c.OutboxBytes = 80 << 10 }, func(t *testing.T, w *world, format string) {
		const rooms = 15
		texts := make([]string, 3)
		for i := range texts {
			texts[i] = fmt.Sprint(i) + strings.Repeat("x", 4000)
		}
		for i := range rooms {
			w.speak(fmt.Sprint("room", i), texts...)
		}
		c := w.connect(format)
		defer c.close()
		for i := range rooms {
			c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: fmt.Sprint("room", i), Params: map[string]string{"rewind": "2"}}))
		}
		synctest.Wait() // all has been sent that there is room for
		heard := map[string]int{}
		for range rooms * len(texts) {
			pm := c.next()
			switch n := heard[pm.Channel]; {
			case n == 0 && (pm.Action != wire.ActionAttached || !pm.Flags.Has(wire.FlagHasBacklog)),
				n > 0 && (pm.Action != wire.ActionMessage || pm.Messages[0].Name != texts[n]):
				t.Fatalf("%d of %q: %v, error %v", n, pm.Channel, pm.Action, pm.Error)
			}
			heard[pm.Channel]++
		}
		c.quiet()
	})
}

func TestClientComesBackTooLate(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		serials := w.speak("room", "a", "b")
		c := w.connect(format)
		defer c.close()
		pm := c.reattach("room", "01600000000000-000@old")
		if pm.Flags.Has(wire.FlagResumed) || !pm.Flags.Has(wire.FlagHasBacklog) || pm.Error == nil || pm.Error.Code != 90003 || pm.ChannelSerial != "" {
			t.Errorf("%+v, error %v", pm, pm.Error)
		}
		c.hears("a", "b")
		if pm := c.reattach("room", serials[1]); pm.Error != nil { // in place
			t.Errorf("%+v, error %v", pm, pm.Error)
		}
		c.quiet()
		c.publish("room", 0, "x")
		c.hears("m")
		c.expect(wire.ActionAck)
	})
}

// A client that comes back to a channel hears what it missed, whatever rewind it asks for: with a serial, with an expired
// one, and with the flag that older SDKs set in its place.
func TestNoRewindForAClientThatComesBack(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		serials := w.speak("room", "a", "b", "c", "d")
		w.owner.set(func(o *owner) { o.evicted = serials[1] })
		for _, back := range []struct {
			of    wire.Attach
			heard []string
		}{
			{wire.Attach{}, []string{"b", "c", "d"}},
			{wire.Attach{Flags: wire.FlagAttachResume}, nil},
			{wire.Attach{Flags: wire.FlagAttachResume | wire.ModeSubscribe}, nil},
			{wire.Attach{ChannelSerial: serials[2]}, []string{"d"}},
			{wire.Attach{ChannelSerial: serials[2], Flags: wire.FlagAttachResume}, []string{"d"}},
			{wire.Attach{ChannelSerial: serials[3]}, nil},
			{wire.Attach{ChannelSerial: serials[0]}, []string{"b", "c", "d"}}, // expired
			{wire.Attach{ChannelSerial: serials[0], Flags: wire.ModePublish}, nil},
		} {
			c := w.connect(format)
			back.of.Channel, back.of.Params = "room", map[string]string{"rewind": "3"}
			c.send(wire.AppendAttach(nil, c.f, &back.of))
			pm := c.expect(wire.ActionAttached)
			if expired := back.of.ChannelSerial == serials[0]; expired != (pm.Error != nil && pm.Error.Code == 90003) || expired && pm.Flags.Has(wire.FlagResumed) {
				t.Errorf("%+v: %+v, error %v", back.of, pm, pm.Error)
			}
			c.hears(back.heard...)
			c.quiet()
			c.close()
		}
		c := w.connect(format)
		defer c.close()
		c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "room", ChannelSerial: serials[3], Params: map[string]string{"rewind": "x"}}))
		if pm := c.expect(wire.ActionError); pm.Error.Code != 40003 {
			t.Errorf("error %v", pm.Error)
		}
	})
}

// What is behind a client's serial may be gone before all of it was asked for. A client that was told that it has resumed is
// told of that, and goes on with what comes live.
func TestHistoryIsGoneDuringAResume(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		w.people("room", 2)
		serials := w.speak("room", "a", "b", "c", "d", "e")
		w.warm("room")
		part := w.partition("demo", "room")
		c := w.connect(format)
		defer c.close()
		w.owner.set(func(o *owner) { o.page, o.manual, o.heard = 2, true, nil })
		c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "room", ChannelSerial: serials[0]}))
		r, _ := await1(t, w.owner, anyOf[*frame.Register])
		answer := func() {
			q, _ := await1(t, w.owner, anyOf[*frame.History])
			w.owner.set(func(o *owner) { w.g.FromOwner("n1", part, 1, o.recall(q)) })
		}
		w.owner.set(func(o *owner) { o.register(r, false, func(m frame.ToGateway) { w.g.FromOwner("n1", part, 1, m) }) })
		answer()
		if pm := c.expect(wire.ActionAttached); !pm.Flags.Has(wire.FlagResumed|wire.FlagHasPresence) || pm.Error != nil {
			t.Errorf("%+v, error %v: want resumed", pm, pm.Error)
		}
		c.hears("b", "c")
		w.owner.set(func(o *owner) { o.evicted, o.kept["room"] = serials[3], o.kept["room"][4:] })
		answer()
		pm := c.expect(wire.ActionAttached)
		if pm.Flags.Has(wire.FlagResumed) || pm.Error == nil || pm.Error.Code != 90003 || pm.ChannelSerial != channel.SerialPosition(serials[3]) {
			t.Errorf("%+v, error %v: want to be told of the loss", pm, pm.Error)
		}
		c.hears("e")
		if !pm.Flags.Has(wire.FlagHasPresence) {
			t.Error("it is not told of the members again")
		}
		q, _ := await1(t, w.owner, anyOf[*frame.PresenceQuery])
		w.owner.set(func(o *owner) { w.g.FromOwner("n1", part, 1, o.present(q)) })
		if pm := c.expect(wire.ActionSync); len(pm.Presence) != 2 {
			t.Errorf("%d members, want 2", len(pm.Presence))
		}
		c.quiet()
		w.owner.set(func(o *owner) { o.manual = false })
		c.publish("room", 0, "x")
		c.hears("m")
		c.expect(wire.ActionAck)
	})
}

// While the channel's listeners are brought what they missed, some of them have begun behind that. An ATTACH in place tells
// each of them the place where it stands, never one before what it was told.
func TestAttachInPlaceWhileAGapIsFilled(t *testing.T) {
	for _, modes := range []wire.Flags{wire.ModeSubscribe, wire.ModePublish} {
		bubble(t, func(t *testing.T, w *world, format string) {
			a, b := w.connect(format), w.connect(format)
			defer a.close()
			defer b.close()
			a.attach("room", nil)
			a.publish("room", 0, "x")
			a.hears("m")
			a.expect(wire.ActionAck)
			serials := w.speak("room", "one", "two") // lost on the way to here
			part := w.partition("demo", "room")
			w.owner.set(func(o *owner) { o.manual, o.heard = true, nil })
			in := func(c *client, modes wire.Flags) *wire.ProtocolMessage {
				c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "room", Flags: modes}))
				synctest.Wait()
				w.owner.set(func(o *owner) {
					for _, h := range o.heard {
						if r, ok := h.m.(*frame.Register); ok {
							o.register(r, false, func(m frame.ToGateway) { w.g.FromOwner("n1", part, 1, m) })
						}
					}
				})
				return c.expect(wire.ActionAttached)
			}
			first := in(b, modes)
			again := in(b, modes)
			if first.ChannelSerial != serials[1] || again.ChannelSerial != first.ChannelSerial || !again.Flags.Has(wire.FlagResumed) {
				t.Errorf("attached at %s, and in place at %s (%v), want %s", first.ChannelSerial, again.ChannelSerial, again.Flags, serials[1])
			}
			both := wire.ModeSubscribe | wire.ModePublish
			for _, other := range []wire.Flags{both, modes ^ both, both} {
				if pm := in(b, other); pm.ChannelSerial != serials[1] {
					t.Errorf("with modes %v it is attached at %s, want %s", other, pm.ChannelSerial, serials[1])
				}
			}
			q, _ := await1(t, w.owner, anyOf[*frame.History])
			w.owner.set(func(o *owner) { w.g.FromOwner("n1", part, 1, o.recall(q)) })
			a.hears("one", "two")
			a.quiet()
			b.quiet()
			if pm := in(a, 0); pm.ChannelSerial != serials[1] {
				t.Errorf("the one who was brought everything is attached at %s, want %s", pm.ChannelSerial, serials[1])
			}
		})
	}
}

// An owner may not believe what a gateway has seen. The channel then goes on from where the owner is, for those who come as
// well.
func TestOwnerIsBehindWhatWasSeen(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		for _, modes := range []wire.Flags{wire.ModeSubscribe, wire.ModePublish} {
			name := fmt.Sprint("room", modes)
			a, b := w.connect(format), w.connect(format)
			defer a.close()
			defer b.close()
			w.owner.set(func(o *owner) { o.last[name] = "98000000000000-000@odd" })
			a.send(wire.AppendAttach(nil, a.f, &wire.Attach{Channel: name, Flags: modes}))
			a.expect(wire.ActionAttached)
			behind := ""
			w.owner.set(func(o *owner) { behind = o.next(name); o.lost = true })
			epoch := w.partition("demo", name) // any number that was not used
			w.route(gateway.Route{Node: "n1", Epoch: 1, Session: uint64(100 + epoch)})
			if modes == wire.ModeSubscribe {
				if pm := a.expect(wire.ActionAttached); pm.ChannelSerial != behind || pm.Error == nil || pm.Error.Code != 80020 {
					t.Errorf("%+v, error %v", pm, pm.Error)
				}
			}
			b.attach(name, nil)
			b.publish(name, 0, "x")
			b.hears("m")
			b.expect(wire.ActionAck)
			if modes == wire.ModeSubscribe {
				a.hears("m")
			}
			a.quiet()
			b.quiet()
			w.owner.set(func(o *owner) { o.lost = false })
		}
	})
}

// The same, where it is the answer to a gap.
func TestOwnerDoesNotKnowWhereTheGapBegins(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		w.owner.set(func(o *owner) { o.last["room"] = "98000000000000-000@odd" })
		c.attach("room", nil)
		w.owner.set(func(o *owner) {
			w.g.FromOwner("n1", w.partition("demo", "room"), 1, &frame.Delivery{
				App: "demo", Name: "room", Serial: "98000000000005-000@odd", Prev: "98000000000003-000", Messages: []frame.Message{{Name: "x"}},
			})
			o.last["room"] = "01700000000000-000@test"
		})
		pm := c.expect(wire.ActionAttached)
		if pm.ChannelSerial != "01700000000000-000@test" || pm.Error == nil || pm.Error.Code != 80020 {
			t.Errorf("%+v, error %v", pm, pm.Error)
		}
		c.expect(wire.ActionSync) // there may be members that it does not know
		c.publish("room", 0, "x")
		c.hears("m")
		c.expect(wire.ActionAck)
	})
}

func TestRewind(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		serials := w.speak("room", "a", "b", "c")
		c := w.connect(format)
		defer c.close()
		pm := c.attach("room", map[string]string{"rewind": "2"})
		if pm.Params["rewind"] != "2" || !pm.Flags.Has(wire.FlagHasBacklog) || pm.Flags.Has(wire.FlagResumed) || pm.ChannelSerial != channel.SerialPosition(serials[0]) {
			t.Errorf("%+v", pm)
		}
		c.hears("b", "c")
		c.publish("room", 0, "x")
		c.hears("m")
		c.expect(wire.ActionAck)
		for i, bad := range []string{"", "x", "-1", "1h", "s"} {
			c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: fmt.Sprint("bad", i), Params: map[string]string{"rewind": bad}}))
			if pm := c.expect(wire.ActionError); pm.Error.Code != 40003 {
				t.Errorf("rewind %q: %v", bad, pm.Error)
			}
		}
		if pm := c.attach("empty", map[string]string{"rewind": "2m"}); pm.Flags.Has(wire.FlagHasBacklog) || pm.Error != nil {
			t.Errorf("%+v", pm)
		}
		c.quiet()
	})
}

func TestRewindTruncatedToOneMessage(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		w.speak("room", "a", "b")
		w.owner.set(func(o *owner) { o.page = 1 })
		c := w.connect(format)
		defer c.close()
		pm := c.attach("room", map[string]string{"rewind": "2"})
		if pm.Error == nil || !strings.HasSuffix(pm.Error.Message, "truncated to 1 message") {
			t.Errorf("error %v", pm.Error)
		}
		c.hears("b")
	})
}

// A client that has rewound continues from where the channel was, although the last message may have been published long before and
// changed since.
func TestClientContinuesBehindARewind(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		serials, changed := w.speak("room", "a", "b"), ""
		w.owner.set(func(o *owner) { changed = o.next("room") })
		c := w.connect(format)
		defer c.close()
		c.attach("room", map[string]string{"rewind": "2"})
		for i, want := range []string{serials[0], changed} {
			if pm := c.expect(wire.ActionMessage); pm.ChannelSerial != want || pm.Messages[0].Serial != serials[i]+":000" {
				t.Errorf("message %d: channelSerial %q, serial %q", i, pm.ChannelSerial, pm.Messages[0].Serial)
			}
		}
		c.quiet()
	})
}

// A delivery that does not follow on the last one has the gap filled first.
func TestGapIsFilledFromTheOwner(t *testing.T) {
	for _, page := range []int{100, 1} {
		bubble(t, func(t *testing.T, w *world, format string) {
			w.owner.set(func(o *owner) { o.page = page })
			a, b := w.connect(format), w.connect(format)
			defer a.close()
			defer b.close()
			a.attach("room", nil)
			a.publish("room", 0, "x")
			a.hears("m")
			a.expect(wire.ActionAck)
			w.speak("room", "one", "two") // lost on the way
			part := w.partition("demo", "room")
			b.attach("room", map[string]string{}) // begins behind them
			a.hears("one", "two")
			w.speak("room", "three", "four", "five")
			w.owner.set(func(o *owner) {
				list := o.kept["room"]
				w.g.FromOwner("n1", part, 1, list[len(list)-1])
				w.g.FromOwner("n1", part, 1, list[len(list)-1]) // twice
			})
			synctest.Wait()
			for _, c := range []*client{a, b} {
				c.hears("three", "four", "five")
				c.quiet()
			}
			if n := w.g.Stats().ContinuityLosses; n != 0 {
				t.Errorf("%d continuity losses", n)
			}
		})
	}
}

// Clients that come back together ask once, and an owner that is busy is asked again.
func TestManyComeBackAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		serials := w.speak("room", "a", "b", "c")
		w.warm("room")
		var clients []*client
		for range 20 {
			c := w.connect(format)
			defer c.close()
			clients = append(clients, c)
		}
		w.owner.set(func(o *owner) { o.manual, o.heard = true, nil })
		for _, c := range clients {
			c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "room", ChannelSerial: serials[0]}))
		}
		synctest.Wait()
		var last *frame.Register
		part := w.partition("demo", "room")
		w.owner.set(func(o *owner) {
			for _, h := range o.heard {
				if r, ok := h.m.(*frame.Register); ok {
					last = r
				}
			}
			w.g.FromOwner("n1", part, 1, &frame.Registered{App: "demo", Name: "room", Version: last.Version, Serial: serials[2], Counts: last.Counts})
		})
		q, _ := await1(t, w.owner, anyOf[*frame.History])
		w.g.FromOwner("n1", part, 1, &frame.HistoryResult{Req: q.Req, Refusal: frame.Busy})
		again, _ := await1(t, w.owner, anyOf[*frame.History])
		w.owner.set(func(o *owner) { w.g.FromOwner("n1", part, 1, o.recall(again)) })
		for _, c := range clients {
			if pm := c.expect(wire.ActionAttached); !pm.Flags.Has(wire.FlagResumed) {
				t.Errorf("%+v", pm)
			}
			c.hears("b", "c")
			c.quiet()
		}
		for range heardOf[*frame.History](w.owner) {
			t.Error("asked more than once")
		}
	})
}
