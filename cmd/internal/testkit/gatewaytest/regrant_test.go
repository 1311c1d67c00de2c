package gatewaytest

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway"
)

func (c *client) auth(token string) { c.send(wire.AppendClientAuth(nil, c.f, token)) }

// The last that a client hears of a channel is what has become of it.
func TestChannelErrorComesBehindAttached(t *testing.T) {
	tokenBubble(t, func(t *testing.T, w *world, format string, issue issuer) {
		c := w.connect(withToken(format, issue("demo.root", "", 0, "")))
		defer c.close()
		attach := func(params map[string]string) {
			c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "x", Params: params}))
		}
		gone := func(code int) {
			t.Helper()
			if pm := c.expect(wire.ActionError); pm.Channel != "x" || pm.Error.Code != code {
				t.Errorf("%q: %v, want %d", pm.Channel, pm.Error, code)
			}
			c.quiet()
			await1(t, w.owner, func(r *frame.Register) bool { return r.Name == "x" && r.Counts == frame.Counts{} })
		}
		c.attach("x", nil)
		done := w.stall("x")
		attach(nil)
		attach(map[string]string{"rewind": "nonsense"})
		done()
		c.expect(wire.ActionAttached)
		gone(40003)

		c.attach("x", nil)
		done = w.stall("x")
		attach(nil)
		c.auth(issue("demo.root", "", 0, `{"y":["*"]}`))
		c.expect(wire.ActionConnected)
		done()
		c.expect(wire.ActionAttached)
		gone(40160)
	})
}

// What a client asked for and was not allowed comes with the capability; what it did not ask for does not.
func TestReauthGivesModes(t *testing.T) {
	const less, more = `{"*":["subscribe"]}`, `{"*":["*"]}`
	tokenBubble(t, func(t *testing.T, w *world, format string, issue issuer) {
		c := w.connect(withToken(format, issue("demo.root", "alice", 0, less)))
		defer c.close()
		heard := map[string]*wire.ProtocolMessage{}
		// auth takes what is said of channels, of which there are n.
		auth := func(capability string, n int) {
			clear(heard)
			c.auth(issue("demo.root", "alice", 0, capability))
			c.expect(wire.ActionConnected)
			for range n {
				pm := c.expect(wire.ActionAttached)
				if !pm.Flags.Has(wire.FlagResumed) || pm.Error != nil {
					t.Errorf("%q: flags %x, error %v", pm.Channel, pm.Flags, pm.Error)
				}
				heard[pm.Channel] = pm
			}
			c.quiet()
		}
		is := func(name string, want wire.Flags) {
			t.Helper()
			if pm := heard[name]; pm == nil || pm.Flags.Modes() != want {
				t.Errorf("%q: got %+v, want modes %x", name, pm, want)
			}
		}
		const part = wire.ModeSubscribe | wire.ModePresenceSubscribe
		for name, params := range map[string]map[string]string{
			"any": nil, "modes": {"modes": "publish,subscribe", "delta": "vcdiff"}, "deaf": {"modes": "subscribe"},
		} {
			heard[name] = c.attach(name, params)
		}
		is("any", part)
		is("modes", wire.ModeSubscribe)
		if got := fmt.Sprint(heard["modes"].Params); got != "map[delta:vcdiff modes:subscribe]" {
			t.Errorf("params %v", got)
		}
		c.publish("any", 0, "x")
		if pm := c.expect(wire.ActionNack); pm.Error.Code != 40160 {
			t.Errorf("without the capability: %v", pm.Error)
		}

		auth(more, 2)
		is("any", wire.DefaultModes)
		is("modes", wire.ModePublish|wire.ModeSubscribe)
		if got := fmt.Sprint(heard["modes"].Params); got != "map[delta:vcdiff modes:publish,subscribe]" {
			t.Errorf("params %v", got)
		}
		c.publish("any", 1, "x")
		c.expect(wire.ActionMessage)
		c.expect(wire.ActionAck)
		c.publish("deaf", 2, "x")
		if pm := c.expect(wire.ActionNack); pm.Error.Code != 40165 {
			t.Errorf("without having asked for the mode: %v", pm.Error)
		}
		auth(more, 0)

		auth(`{"*":["publish"],"deaf":["subscribe"]}`, 2)
		is("any", wire.ModePublish)
		is("modes", wire.ModePublish)
		if got := fmt.Sprint(heard["modes"].Params); got != "map[modes:publish]" {
			t.Errorf("params %v", got)
		}
		auth(more, 2)
		is("any", wire.DefaultModes)
		if got := fmt.Sprint(heard["modes"].Params); got != "map[delta:vcdiff modes:publish,subscribe]" {
			t.Errorf("params %v", got)
		}
		c.publish("modes", 3, "heard")
		c.expect(wire.ActionMessage)
		c.expect(wire.ActionAck)
	})
}

// Occupancy events come and go with the capability.
func TestReauthGivesOccupancyBack(t *testing.T) {
	tokenBubble(t, func(t *testing.T, w *world, format string, issue issuer) {
		c := w.connect(withToken(format, issue("demo.root", "", 0, "")))
		defer c.close()
		c.attach("x", map[string]string{"occupancy": "metrics"})
		c.expect(wire.ActionMessage)
		c.auth(issue("demo.root", "", 0, `{"*":["subscribe","publish","presence","annotation-publish"]}`))
		c.expect(wire.ActionConnected)
		if pm := c.expect(wire.ActionAttached); len(pm.Params) > 0 || pm.Flags.Modes() != wire.DefaultModes {
			t.Errorf("params %v, flags %x", pm.Params, pm.Flags)
		}
		c.quiet()
		c.auth(issue("demo.root", "", 0, ""))
		c.expect(wire.ActionConnected)
		if pm := c.expect(wire.ActionAttached); pm.Params["occupancy"] != "metrics" || !pm.Flags.Has(wire.FlagResumed) {
			t.Errorf("params %v, flags %x", pm.Params, pm.Flags)
		}
		c.expect(wire.ActionMessage)
		c.quiet()
	})
}

// An AUTH that meets an ATTACH under way changes its modes and nothing else.
func TestReauthKeepsARewind(t *testing.T) {
	tokenBubble(t, func(t *testing.T, w *world, format string, issue issuer) {
		c := w.connect(withToken(format, issue("demo.root", "", 0, "")))
		defer c.close()
		c.publish("x", 0, "before")
		c.expect(wire.ActionAck)
		done := w.stall("x")
		c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "x", Params: map[string]string{"rewind": "1"}}))
		c.auth(issue("demo.root", "", 0, `{"*":["subscribe"]}`))
		c.expect(wire.ActionConnected)
		done()
		if pm := c.expect(wire.ActionAttached); !pm.Flags.Has(wire.FlagHasBacklog) || pm.Flags.Has(wire.ModePublish) {
			t.Errorf("flags %x", pm.Flags)
		}
		if pm := c.expect(wire.ActionMessage); string(pm.Messages[0].Data) != "before" {
			t.Errorf("heard %q", pm.Messages[0].Data)
		}
		c.quiet()
	})
}

// An AUTH that meets a client on its way through what it missed does not begin that anew.
func TestReauthKeepsTheWayOfAResume(t *testing.T) {
	tokenBubble(t, func(t *testing.T, w *world, format string, issue issuer) {
		w.warm("x")
		w.owner.set(func(o *owner) { o.manual = true })
		c := w.connect(withToken(format, issue("demo.root", "", 0, "")))
		defer c.close()
		serial := func(i int) string { return fmt.Sprintf("01700000000000-%03d@test", i) }
		say := func(h heard, m frame.ToGateway) { w.g.FromOwner(h.route.Node, h.part, h.route.Epoch, m) }
		confirm := func() {
			t.Helper()
			r, h := await1(t, w.owner, func(r *frame.Register) bool { return r.Confirm })
			say(h, &frame.Registered{App: r.App, Name: r.Name, Version: r.Version, Serial: serial(3)})
		}
		asked := func(from int) (*frame.History, heard) {
			t.Helper()
			q, h := await1(t, w.owner, func(*frame.History) bool { return true })
			if q.After != serial(from) {
				t.Errorf("asked for what is behind %s, want %s", q.After, serial(from))
			}
			return q, h
		}
		page := func(q *frame.History, h heard, from int, more bool) {
			t.Helper()
			d := &frame.Delivery{App: "demo", Name: "x", Serial: serial(from + 1), ID: fmt.Sprint(from), Messages: []frame.Message{{Name: fmt.Sprint(from)}}}
			say(h, &frame.HistoryResult{Req: q.Req, Deliveries: []*frame.Delivery{d}, Serial: serial(3), Complete: true, More: more})
			if pm := c.next(); pm.Action == wire.ActionAttached {
				if !pm.Flags.Has(wire.FlagResumed) || pm.ChannelSerial != serial(from) {
					t.Errorf("attached at %s, flags %x", pm.ChannelSerial, pm.Flags)
				}
				c.expect(wire.ActionMessage)
			} else if pm.Action != wire.ActionMessage || pm.ChannelSerial != serial(from+1) {
				t.Errorf("got %v at %s", pm.Action, pm.ChannelSerial)
			}
		}
		c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "x", ChannelSerial: serial(0)}))
		confirm()
		q, h := asked(0)
		page(q, h, 0, true)
		q, h = asked(1)
		c.auth(issue("demo.root", "", 0, `{"*":["subscribe"]}`))
		c.expect(wire.ActionConnected)
		confirm()
		synctest.Wait() // what was asked for before is what is asked for now
		page(q, h, 1, true)
		q, h = asked(2)
		page(q, h, 2, false)
		c.quiet()
	})
}

// Channels that an owner refused to open do not count for a connection: its client never detaches from them.
func TestRefusedChannelsDoNotCount(t *testing.T) {
	bubbleWith(t, func(c *gateway.Config) { c.MaxChannels = 3 }, func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		c.attach("kept", nil)
		refuse := func(name string) {
			t.Helper()
			w.owner.set(func(o *owner) { o.manual = true })
			c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: name}))
			r, h := await1(t, w.owner, func(r *frame.Register) bool { return r.Name == name && r.Confirm })
			w.g.FromOwner(h.route.Node, h.part, h.route.Epoch, &frame.Refused{App: r.App, Name: r.Name, Version: r.Version, Why: frame.TooManyChannels})
			if pm := c.expect(wire.ActionError); pm.Channel != name || pm.Error.Code != 40114 {
				t.Fatalf("%q: %v", pm.Channel, pm.Error)
			}
			w.owner.set(func(o *owner) { o.manual = false })
		}
		for i := range 10 {
			refuse(fmt.Sprint("full", i))
		}
		refuse("again")
		c.attach("again", nil)
		c.attach("third", nil)
		c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "fourth"}))
		if pm := c.expect(wire.ActionError); pm.Error.Code != 90010 {
			t.Errorf("beyond the limit: %v", pm.Error)
		}
		c.attach("again", nil) // the others are untouched
		synctest.Wait()
		if n := w.g.Stats().Attachments; n != 3 {
			t.Errorf("%d attachments, want 3", n)
		}
	})
}

// Nor do channels whose ATTACH was answered with DETACHED: their clients are suspended, and send nothing when they detach.
func TestSuspendedChannelsDoNotCount(t *testing.T) {
	bubbleWith(t, func(c *gateway.Config) { c.MaxChannels = 3 }, func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		attach := func(name string) {
			c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: name}))
		}
		w.unroute()
		for i := range 5 {
			attach(fmt.Sprint("no owner", i))
			if pm := c.expect(wire.ActionDetached); pm.Error == nil || pm.Error.Code != 50003 {
				t.Fatalf("%q: %v", pm.Channel, pm.Error)
			}
		}
		w.route(gateway.Route{Node: "n1", Epoch: 2, Session: 2})
		w.owner.set(func(o *owner) { o.manual = true })
		for i := range 5 {
			name := fmt.Sprint("too fast", i)
			attach(name)
			r, h := await1(t, w.owner, func(r *frame.Register) bool { return r.Name == name && r.Confirm })
			w.g.FromOwner(h.route.Node, h.part, h.route.Epoch, &frame.Refused{App: r.App, Name: r.Name, Version: r.Version, Why: frame.OpenedTooFast})
			if pm := c.expect(wire.ActionDetached); pm.Error == nil || pm.Error.Code != 90021 {
				t.Fatalf("%q: %v", pm.Channel, pm.Error)
			}
		}
		w.owner.set(func(o *owner) { o.manual = false })
		for i := range 3 {
			c.attach(fmt.Sprint("open", i), nil)
		}
		attach("fourth")
		if pm := c.expect(wire.ActionError); pm.Error.Code != 90010 {
			t.Errorf("beyond the limit: %v", pm.Error)
		}
	})
}

// A channel that is suspended or failed keeps no rights that its client has lost since, and gets those that it has won.
func TestReauthOfSuspendedChannels(t *testing.T) {
	const less, more = `{"*":["subscribe"]}`, `{"*":["*"]}`
	tokenBubble(t, func(t *testing.T, w *world, format string, issue issuer) {
		c := w.connect(withToken(format, issue("demo.root", "alice", 0, more)))
		defer c.close()
		w.unroute()
		c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "x"}))
		c.expect(wire.ActionDetached)
		w.route(gateway.Route{Node: "n1", Epoch: 2, Session: 2})
		for i, capability := range []string{less, more, `{"y":["*"]}`, more} {
			c.auth(issue("demo.root", "alice", 0, capability))
			c.expect(wire.ActionConnected)
			c.publish("x", int64(i), "x")
			if pm := c.next(); (pm.Action == wire.ActionAck) != (capability == more) {
				t.Errorf("with %s: %v %v", capability, pm.Action, pm.Error)
			}
		}
	})
}

// What a client says in params that nothing comes of is not kept as long as the attachment, and params have a bound.
func TestOnlyParamsWithAnEffectAreKept(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		req := ably.AttachRequest(&wire.Attach{Channel: "[?n=1&echo=true]room", Params: map[string]string{"rewind": "1", "custom": strings.Repeat("x", 100_000)}}, false)
		if kept := req.Options.Params; !maps.Equal(kept, map[string]string{"echo": "true", "rewind": "1"}) {
			t.Errorf("%d params are kept", len(kept))
		}
		c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "other", Params: map[string]string{"modes": strings.Repeat("publish,", 200)}}))
		if pm := c.expect(wire.ActionError); pm.Error.Code != errcode.BadParamValue || !strings.Contains(pm.Error.Message, "modes has 1600 bytes, the limit is 1024") {
			t.Errorf("got %v", pm.Error)
		}
	})
}
