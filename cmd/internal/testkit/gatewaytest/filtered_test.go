package gatewaytest

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

// filteredName is the name under which a client subscribes to a channel with a filter.
func filteredName(expression, name string) string {
	return "[filter=" + base64.StdEncoding.EncodeToString([]byte(expression)) + "]" + name
}

func flavored(name, flavor string) frame.Message {
	m := stringMessage(flavor)
	m.Name, m.Extras = name, fmt.Appendf(nil, `{"headers":{"flavor":%q}}`, flavor)
	return m
}

func TestFilteredAttachment(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		name := filteredName("name == 'ice' && headers.flavor != 'vanilla'", "room")
		pm := c.attach(name, map[string]string{"rewind": "1", "delta": "vcdiff"})
		if pm.Flags.Modes() != wire.ModeSubscribe || len(pm.Params) != 0 {
			t.Errorf("granted %s with params %v, want subscribe alone", wire.ModeNames(pm.Flags), pm.Params)
		}
		w.deliver("room", "x", flavored("ice", "vanilla"))
		w.deliver("room", "x", flavored("tea", "mint"))
		w.deliver("room", "x", flavored("ice", "lemon"))
		pm = c.expect(wire.ActionMessage)
		if pm.Channel != name || len(pm.Messages) != 1 || string(pm.Messages[0].Data) != "lemon" {
			t.Errorf("got %+v, want lemon on %s", pm, name)
		}
		// Of several messages those that match come, as what they are in the publish.
		d := w.deliver("room", "x", flavored("ice", "vanilla"), flavored("ice", "mango"), flavored("tea", "mint"), flavored("ice", "plum"))
		pm = c.expect(wire.ActionMessage)
		var got []string
		for _, m := range pm.Messages {
			got = append(got, string(m.Data)+" "+m.ID+" "+m.Serial)
		}
		want := []string{"mango " + d.ID + ":1 " + d.Serial + ":001", "plum " + d.ID + ":3 " + d.Serial + ":003"}
		if !slices.Equal(got, want) || pm.ChannelSerial != d.Serial {
			t.Errorf("got %q at %s, want %q at %s", got, pm.ChannelSerial, want, d.Serial)
		}
		// Clients with other filters, and without any, receive what they asked for of the same publish.
		tea := w.connect(format)
		defer tea.close()
		tea.attach(filteredName("name == 'tea'", "room"), nil)
		all := w.connect(format)
		defer all.close()
		all.attach("room", nil)
		w.deliver("room", "x", flavored("ice", "fig"), flavored("tea", "black"))
		for _, one := range []struct {
			c    *client
			want string
		}{{c, "fig"}, {tea, "black"}, {all, "fig black"}} {
			var got []string
			for _, m := range one.c.expect(wire.ActionMessage).Messages {
				got = append(got, string(m.Data))
			}
			if strings.Join(got, " ") != one.want {
				t.Errorf("got %q, want %q", got, one.want)
			}
			one.c.quiet()
		}
	})
}

func TestFilteredAttachmentRefusals(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		for expression, want := range map[string]string{"name == ": "name == ", "data.x == '1'": "headers.NAME", "name | name": "pipes"} {
			name := filteredName(expression, "room")
			c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: name}))
			if pm := c.expect(wire.ActionError); pm.Channel != name || pm.Error.Code != errcode.BadChannelName || !strings.Contains(pm.Error.Message, want) {
				t.Errorf("%s: %+v", expression, pm.Error)
			}
		}
		name := filteredName("name", "room")
		c.attach(name, nil)
		c.publish(name, 0, "x")
		if pm := c.expect(wire.ActionNack); pm.Error.Code != errcode.BadChannelName || !strings.Contains(pm.Error.Message, `"room"`) {
			t.Errorf("publish: %+v", pm.Error)
		}
	})
}

// A client to which a filter lets nothing through has to learn its position, else it could not resume once the messages
// that it did not want have expired.
func TestFilteredClientKeepsItsPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, false, nil)
		defer w.close()
		c := w.connect("")
		defer c.close()
		c.attach(filteredName("name == 'ice'", "room"), nil)
		w.deliver("room", "x", flavored("tea", "mint"))
		last := w.deliver("room", "x", flavored("tea", "black"))
		c.quiet()
		within := func(d time.Duration) *wire.ProtocolMessage {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			pm, _ := c.read(ctx) // answers pings meanwhile
			return pm
		}
		if pm := within(2 * positionEvery); pm == nil || pm.Action != wire.ActionAttached || pm.ChannelSerial != last.Serial || !pm.Flags.Has(wire.FlagResumed) {
			t.Errorf("got %+v, want RESUMED at %s", pm, last.Serial)
		}
		w.deliver("room", "x", flavored("tea", "green"))
		w.deliver("room", "x", flavored("ice", "lemon"))
		c.expect(wire.ActionMessage)
		if pm := within(2 * positionEvery); pm != nil {
			t.Errorf("got %+v behind a match, want nothing", pm)
		}
	})
}

// TestFilterLetsAGrowingMessageIn: headers may change with an append. A client that was not sent all of the text before receives it
// whole.
func TestFilterLetsAGrowingMessageIn(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		c.attach(filteredName("headers.state == 'shown'", "room"), nil)
		message := func(text, state string) frame.Message {
			m := stringMessage(text)
			m.Extras = fmt.Appendf(nil, `{"headers":{"state":%q}}`, state)
			return m
		}
		serial := w.deliver("room", "x", message("a", "hidden")).Serial + ":000"
		grow := func(text, whole, state string) {
			m, all := message(text, state), message(whole, state)
			m.Edit = &frame.Edit{Action: frame.MessageAppend, Serial: serial, CreatedMs: 5, Version: "v", Whole: &all}
			w.deliver("room", "x", m)
		}
		expect := func(want string) {
			t.Helper()
			m := c.expect(wire.ActionMessage).Messages[0]
			if got := fmt.Sprint(int(m.Action), " ", string(m.Data)); got != want {
				t.Errorf("an append comes as %q, want %q", got, want)
			}
		}
		grow("b", "ab", "shown")
		expect("1 ab")
		grow("c", "abc", "shown")
		expect("5 c")
		grow("d", "abcd", "hidden")
		grow("e", "abcde", "shown")
		expect("1 abcde")
	})
}
