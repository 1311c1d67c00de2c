package gatewaytest

import (
	"fmt"
	"maps"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway"
	"innkeeper/transport/limits"
)

// outRate lets a connection of the app have n messages per second.
func outRate(n int64) func(*gateway.Config) {
	return func(c *gateway.Config) {
		set := limits.Set{}
		set[limits.ConnectionOutRate].Hard = n
		c.Limiters = limits.NewLimiters()
		c.Limiters.Set(limits.Config{Sets: map[limits.Scope]limits.Set{limits.AppScope("demo"): set}, Account: func(string) string { return "" }})
	}
}

// flooded attaches to the room and is sent twice what the connection may have, which is 3.
func (c *client) flooded(w *world) (serials []string) {
	c.t.Helper()
	c.attach("room", nil)
	for i := range 6 {
		serials = append(serials, w.deliver("room", "x", stringMessage(fmt.Sprint(i))).Serial)
	}
	c.hears("m", "m", "m")
	synctest.Wait()
	c.quiet()
	return serials
}

// toldLeftOut takes an ATTACHED that says that messages were left out.
func (c *client) toldLeftOut(serial string) {
	c.t.Helper()
	pm := c.expect(wire.ActionAttached)
	if pm.Flags.Has(wire.FlagResumed) || pm.Error == nil || pm.Error.Code != 80020 || !strings.Contains(pm.Error.Message, "42915") || pm.ChannelSerial != serial {
		c.t.Fatalf("got %+v, error %v; want to be told that messages were left out before %s", pm, pm.Error, serial)
	}
}

func TestWhoIsLeftOutIsTold(t *testing.T) {
	bubbleWith(t, outRate(3), func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		serials := c.flooded(w)
		time.Sleep(throttleFor + 2*tick)
		c.toldLeftOut(serials[5])
		w.deliver("room", "x", stringMessage("after"))
		c.hears("m")
		time.Sleep(2 * throttleFor)
		c.quiet()
	})
}

// An ATTACH in place, meanwhile, is not answered as if nothing had been missed, and ends the wait.
func TestWhoIsLeftOutIsToldWhenItAttachesAgain(t *testing.T) {
	for name, modes := range map[string]wire.Flags{
		"as before": wire.DefaultModes, "with other modes": wire.ModeSubscribe, "to hear nothing": wire.ModePublish,
	} {
		t.Run(name, func(t *testing.T) {
			bubbleWith(t, outRate(3), func(t *testing.T, w *world, format string) {
				c := w.connect(format)
				defer c.close()
				serials := c.flooded(w)
				time.Sleep(throttleFor / 2)
				c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "room", Flags: modes}))
				c.toldLeftOut(serials[5])
				w.deliver("room", "x", stringMessage("after"))
				if modes != wire.ModePublish {
					c.hears("m")
				}
				time.Sleep(2 * throttleFor)
				synctest.Wait()
				c.quiet()
				if n := w.g.Stats().ContinuityLosses; n != 1 {
					t.Errorf("%d losses are counted", n)
				}
			})
		})
	}
}

// While the owner is asked to confirm an ATTACH in place, nothing else answers it.
func TestWhoIsLeftOutIsToldWithTheOwnersWord(t *testing.T) {
	bubbleWith(t, outRate(3), func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		serials := c.flooded(w)
		w.owner.set(func(o *owner) { o.manual, o.heard = true, nil })
		c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "room", Flags: wire.ModeSubscribe}))
		r, h := await1(t, w.owner, anyOf[*frame.Register])
		time.Sleep(2 * throttleFor)
		synctest.Wait()
		c.quiet()
		w.g.FromOwner("n1", h.part, 1, &frame.Registered{App: "demo", Name: "room", Version: r.Version, Serial: serials[5]})
		c.toldLeftOut(serials[5])
		w.deliver("room", "x", stringMessage("after"))
		c.hears("m")
		time.Sleep(2 * throttleFor)
		c.quiet()
	})
}

// Who is told again what it was left out of has missed nothing; who comes anew had nothing to miss.
func TestWhoIsLeftOutBeginsAnew(t *testing.T) {
	bubbleWith(t, outRate(3), func(t *testing.T, w *world, format string) {
		params := map[string]string{"delta": "vcdiff"}
		c := w.connect(format)
		defer c.close()
		c.attach("room", params)
		var serials []string
		for i := range 6 {
			serials = append(serials, w.deliver("room", "x", stringMessage(fmt.Sprint(i))).Serial)
		}
		c.hears("m", "m", "m")
		time.Sleep(throttleFor / 2)
		c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "room", ChannelSerial: serials[1], Params: params}))
		if pm := c.expect(wire.ActionAttached); !pm.Flags.Has(wire.FlagResumed) || pm.Error != nil {
			t.Errorf("got %+v, error %v", pm, pm.Error)
		}
		c.hears("m", "m", "m", "m")
		w.deliver("room", "x", stringMessage("one may come by now"))
		c.hears("m")
		w.deliver("room", "x", stringMessage("and no more"))
		synctest.Wait()
		c.send(wire.AppendDetach(nil, c.f, "room"))
		c.expect(wire.ActionDetached)
		time.Sleep(throttleFor / 2)
		c.attach("room", nil)
		w.deliver("room", "x", stringMessage("of another attachment"))
		c.hears("m")
		time.Sleep(2 * throttleFor)
		c.quiet()
		if n := w.g.Stats().ContinuityLosses; n != 0 {
			t.Errorf("%d losses are counted", n)
		}
	})
}

// What a gateway refuses is counted whatever it is.
func TestRefusedFramesOfAnyKindAreCounted(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		c := w.connect(format + "&key=" + limitedKey)
		defer c.close()
		list := []frame.Member{{Action: frame.Enter, ClientID: "a"}, {Action: frame.Enter, ClientID: "b"}}
		c.send(wire.AppendClientPresence(nil, c.f, "read", 0, list...))
		c.expect(wire.ActionNack)
		if c.f == wire.JSON {
			c.send([]byte(`{"action":21,"channel":"read","msgSerial":1,"annotations":[{"action":0,"type":"a:total.v1","messageSerial":"x"}]}`))
			c.expect(wire.ActionNack)
		}
		want := uint64(2)
		if c.f == wire.JSON {
			want++
		}
		if s := maps.Collect(w.g.Metered)["demo"]; s.RealtimeFailed+s.RealtimeRefused != want {
			t.Errorf("%d failed and %d refused, want %d in all", s.RealtimeFailed, s.RealtimeRefused, want)
		}
	})
}

// A connection spends its rate on the messages that it is sent, and on no others.
func TestOnlyWhatIsSentCountsTowardsTheRate(t *testing.T) {
	bubbleWith(t, outRate(3), func(t *testing.T, w *world, format string) {
		quiet := w.connect(format + "&echo=false")
		defer quiet.close()
		quiet.attach("room", nil)
		some := w.connect(format)
		defer some.close()
		some.attach(filteredName("name == 'ice'", "room"), nil)
		member := w.connect(format)
		defer member.close()
		member.send(wire.AppendAttach(nil, member.f, &wire.Attach{Channel: "room", Flags: wire.ModePresence}))
		member.expect(wire.ActionAttached)
		for range 3 {
			w.deliver("room", quiet.id, flavored("tea", "mint"), flavored("tea", "black"), flavored("tea", "green"))
		}
		w.deliver("room", quiet.id, flavored("ice", "fig"), flavored("tea", "mint"), flavored("tea", "black"))
		some.hears("ice")
		for range 2 {
			w.deliver("room", "x", flavored("ice", "fig"))
			quiet.hears("ice")
			some.hears("ice")
		}
		last := flavored("ice", "one more than it may have")
		w.deliver("room", "x", last)
		quiet.hears("ice")
		time.Sleep(throttleFor + 2*tick)
		for _, c := range []*client{quiet, member} {
			c.quiet()
		}
		if pm := some.expect(wire.ActionAttached); pm.Error == nil {
			t.Errorf("got %+v, want to be told that a message was left out", pm)
		}
		fig := flavored("ice", "fig")
		want := frame.Size([]frame.Message{fig, fig, fig, fig, fig, last})
		if s := maps.Collect(w.g.Metered)["demo"]; s.Out != 6 || s.OutBytes != uint64(want) {
			t.Errorf("%d messages of %d bytes are counted as sent, want 6 of %d", s.Out, s.OutBytes, want)
		}
	})
}

// A client that resumes its connection may find the place taken that it had, by clients of a node whose death is not certain
// yet: it has to come back by itself. A new client is refused for good.
func TestResumedConnectionRetriesAtTheLimit(t *testing.T) {
	limit := func(g *limits.Limiters, hard int64) {
		set := limits.Set{}
		set[limits.Connections].Hard = hard
		g.Set(limits.Config{Sets: map[limits.Scope]limits.Set{limits.AppScope("demo"): set}, Account: func(string) string { return "" }})
	}
	full := func(c *gateway.Config) {
		c.Limiters = limits.NewLimiters()
		var quotas *limits.Quotas
		used := func(limits.Name, string) int64 { return 1 }
		quotas = limits.NewQuotas(c.Limiters, used, func() { // a leader that says that the limit is used up
			report, _ := quotas.Begin(limits.ReportOptions{})
			var grants []limits.Grant
			for _, h := range report.Usage {
				grants = append(grants, limits.Grant{Key: h.Key, Hard: 1, Exhausted: true})
			}
			quotas.End(time.Now(), &limits.Answer{Grants: grants})
		})
		c.Quotas = quotas
	}
	bubbleWith(t, full, func(t *testing.T, w *world, format string) {
		c := w.open(format)
		first := c.expect(wire.ActionConnected)
		c.close()
		synctest.Wait()
		resume := format + "&resume=" + url.QueryEscape(first.Details.ConnectionKey)

		limit(w.g.Config().Limiters, 1)
		for _, try := range []struct {
			query string
			want  wire.Action
		}{{resume, wire.ActionDisconnected}, {format, wire.ActionError}} {
			c := w.open(try.query)
			if pm := c.expect(try.want); pm.Error == nil || pm.Error.Code != errcode.AppConnectionLimit {
				t.Errorf("%v with error %v, want %d", pm.Action, pm.Error, errcode.AppConnectionLimit)
			}
			c.ends()
		}

		limit(w.g.Config().Limiters, 0)
		c = w.open(resume)
		defer c.close()
		if pm := c.expect(wire.ActionConnected); pm.ConnectionID != first.ConnectionID || pm.Error != nil {
			t.Errorf("got %+v, error %v; want connection %s", pm, pm.Error, first.ConnectionID)
		}
	})
}
