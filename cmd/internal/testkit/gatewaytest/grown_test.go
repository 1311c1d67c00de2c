package gatewaytest

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
)

// appends has a text appended to a message, which then is whole.
func (w *world) appends(name, serial, text, whole string) {
	m, all := stringMessage(text), stringMessage(whole)
	m.Edit = &frame.Edit{Action: frame.MessageAppend, Serial: serial, CreatedMs: 5, Version: "v", Whole: &all}
	w.deliver(name, "x", m)
}

// grows expects the action and the text of one message.
func (c *client) grows(want string) {
	c.t.Helper()
	m := c.expect(wire.ActionMessage).Messages[0]
	if got := fmt.Sprint(int(m.Action), " ", string(m.Data)); got != want {
		c.t.Errorf("an append comes as %q, want %q", got, want)
	}
}

// TestAppendsBehindWhatWasLeftOut: whoever was left out of messages gets the next append to one of them as all of its text.
func TestAppendsBehindWhatWasLeftOut(t *testing.T) {
	bubbleWith(t, outRate(3), func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		serials := c.flooded(w)
		heard, missed := serials[0]+":000", serials[5]+":000"
		w.appends("room", heard, "b", "0b")
		time.Sleep(throttleFor + 2*tick)
		c.expect(wire.ActionAttached)
		w.appends("room", heard, "c", "0bc")
		c.grows("1 0bc")
		w.appends("room", missed, "b", "5b")
		c.grows("1 5b")
		w.appends("room", missed, "c", "5bc")
		c.grows("5 c")
	})
}

// TestAppendsToWhoGainsMessages: an attachment that heard of members alone lacks the messages from before it subscribed.
func TestAppendsToWhoGainsMessages(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		attach := func(modes wire.Flags) {
			c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: "room", Flags: modes}))
			c.expect(wire.ActionAttached)
		}
		attach(wire.ModePresence)
		before := w.deliver("room", "x", stringMessage("a")).Serial + ":000"
		attach(wire.ModePresence | wire.ModeSubscribe)
		w.appends("room", before, "b", "ab")
		c.grows("1 ab")
		after := w.deliver("room", "x", stringMessage("a")).Serial + ":000"
		c.grows("0 a")
		w.appends("room", after, "b", "ab")
		c.grows("5 b")
	})
}

// TestMissedAppendsAddUp: a client that comes back to a message that has grown then has all of its text, and no part of it twice. It may
// have attached when the message was there, and have been sent nothing of it.
func TestMissedAppendsAddUp(t *testing.T) {
	state := channel.NewState("demo", "room", &channel.Profile{Settings: channel.Settings{Retention: time.Minute, Mutable: true}, Series: "test"}, channel.Stamp{})
	step := func(in channel.Input) frame.ToGateway {
		in.From = 1
		effects := state.Step(channel.Moment{Since: time.Second, UnixMs: 1_700_000_000_000, Leased: true}, in, nil)
		return effects[len(effects)-1].Message
	}
	publish := func(text string, edit *frame.Edit) string {
		m := stringMessage(text)
		m.Edit = edit
		return step(channel.Input{Kind: channel.InPublish, Publish: &frame.Publish{Messages: []frame.Message{m}}}).(*frame.Published).Serial
	}
	created := publish("a", nil)
	for _, text := range []string{" b", " c", " d"} {
		publish(text, &frame.Edit{Action: frame.MessageAppend, Serial: created + ":000"})
	}
	past := step(channel.Input{Kind: channel.InHistory, History: &frame.History{Raw: true}}).(*frame.HistoryResult)
	latest := past.Deliveries[3].Messages[0].Edit.Whole
	for _, released := range []bool{false, true} { // owners of the first release tell each append with the latest text
		if released {
			for i, d := range past.Deliveries[1:] {
				again, m := *d, d.Messages[0]
				edit := *m.Edit
				edit.Whole, m.Edit = latest, &edit
				again.Messages = []frame.Message{m}
				past.Deliveries[1+i] = &again
			}
		}
		bubble(t, func(t *testing.T, w *world, format string) {
			w.owner.set(func(o *owner) { o.kept["room"], o.last["room"] = past.Deliveries, past.Serial })
			for _, name := range []string{"room", filteredName("name == 'm'", "room")} {
				c := w.connect(format)
				defer c.close()
				c.reattach(name, created)
				synctest.Wait() // what it missed is on its way
				c.send(wire.AppendHeartbeat(nil, c.f, "end"))
				text := ""
				for pm := c.next(); pm.Action == wire.ActionMessage; pm = c.next() {
					m := pm.Messages[0]
					if m.Action != wire.MessageAppend {
						text = ""
					}
					text += string(m.Data)
				}
				if text != "a b c d" {
					t.Errorf("%s, released owner %v: the client has %q, want %q", name, released, text, "a b c d")
				}
			}
		})
	}
}
