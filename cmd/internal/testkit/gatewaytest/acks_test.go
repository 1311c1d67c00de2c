package gatewaytest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
)

// A publish that is repeated on its socket is published and answered once, whether the answer was sent already or not.
func TestRepeatedMsgSerialIsAnsweredOnce(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		w.warm("room")
		c := w.connect(format + "&clientId=alice")
		defer c.close()
		c.attach("room", nil)
		answered := func(want int64, action wire.Action) {
			t.Helper()
			if pm := c.expect(action); pm.MsgSerial != want || pm.Count != 1 {
				t.Errorf("answered %d, %d, want %d", pm.MsgSerial, pm.Count, want)
			}
		}
		confirm := w.slow("room")
		c.asksToAttach("room", wire.ModePublish|wire.ModePresence) // so that the first ones wait
		c.publish("room", 0, "a")
		c.publish("room", 0, "a")
		synctest.Wait()
		confirm()
		c.expect(wire.ActionAttached)
		answered(0, wire.ActionAck)
		c.publish("room", 0, "a")
		c.says(frame.Enter, "room", 1, "")
		c.expect(wire.ActionPresence)
		answered(1, wire.ActionAck)
		c.says(frame.Enter, "room", 1, "")
		c.says(frame.Enter, "elsewhere", 2, "")
		c.says(frame.Enter, "elsewhere", 2, "")
		answered(2, wire.ActionNack)
		c.publish("room", 3, "c")
		answered(3, wire.ActionAck)
		c.quiet()
		if got := w.told(); len(got) != 3 {
			t.Errorf("the owners were told %d, want 0, 1, 3", got)
		}
	})
}

// On a new socket ably-go may publish something new before it repeats what is older, and then repeats the new one as well. It
// takes an answer to the new one for the end of all, and fails on one more.
func TestResentPublishesBehindANewOne(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		w.warm("room")
		first := w.open(format)
		key := first.expect(wire.ActionConnected).Details.ConnectionKey
		w.owner.set(func(o *owner) { o.manual = true })
		for i := range 3 {
			first.publish("room", int64(i), "x")
		}
		synctest.Wait()
		first.close()
		w.owner.set(func(o *owner) { o.heard, o.manual = nil, false })
		c := w.connect(format + "&resume=" + key)
		defer c.close()
		for _, serial := range []int64{3, 0, 1, 2, 3} {
			c.publish("room", serial, "x")
			synctest.Wait()
		}
		c.expectAnswers(wire.ActionAck, 3, 1)
		c.quiet()
		if got := w.told(); !slices.Equal(got, []int64{3, 0, 1, 2}) {
			t.Errorf("the owners were told %d, want 3, 0, 1, 2", got)
		}
		// Mostly the answer takes longer than the rest.
		w.owner.set(func(o *owner) { o.heard, o.manual = nil, true })
		for _, serial := range []int64{6, 4, 5, 6} {
			c.publish("room", serial, "x")
		}
		if got := w.told(); !slices.Equal(got, []int64{6, 4, 5}) {
			t.Errorf("the owners were told %d, want 6, 4, 5", got)
		}
		w.owner.set(func(o *owner) {
			for _, h := range o.heard {
				p := h.m.(*frame.Publish)
				o.g.FromOwner(h.route.Node, h.part, h.route.Epoch, &frame.Published{Req: p.Req, Serial: "s"})
			}
		})
		c.expectAnswers(wire.ActionAck, 4, 3)
		c.quiet()
	})
}

// TestPublishesWithoutMsgSerial: simple clients leave it out. Each of their frames is done and answered, also beside numbered ones, and
// no owner takes one for a repetition.
func TestPublishesWithoutMsgSerial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, false, nil)
		defer w.close()
		c := w.connect("clientId=alice&echo=false")
		defer c.close()
		c.attach("room", nil)
		frames := []string{
			`{"action":14,"channel":"room","presence":[{"action":2}]}`,
			`{"action":15,"channel":"room","msgSerial":0,"messages":[{"data":"a"}]}`,
			`{"action":15,"channel":"room","messages":[{"data":"b"}]}`,
			`{"action":15,"channel":"other","messages":[{"data":"c"}]}`,
			`{"action":15,"channel":"room","msgSerial":null,"messages":[{"data":"d"}]}`,
			`{"action":14,"channel":"room","presence":[{"action":3}]}`,
			`{"action":15,"channel":"room","msgSerial":1,"messages":[{"data":"e"}]}`,
		}
		for i, frame := range frames {
			c.send([]byte(frame))
			if strings.Contains(frame, "presence") {
				c.expect(wire.ActionPresence)
			}
			want := int64(0)
			if i == len(frames)-1 {
				want = 1
			}
			if pm := c.expect(wire.ActionAck); pm.MsgSerial != want || pm.Count != 1 {
				t.Errorf("%s is answered with %d, %d", frame, pm.MsgSerial, pm.Count)
			}
		}
		ids := map[string]bool{}
		for _, p := range heardOf[*frame.Publish](w.owner) {
			ids[p.ID] = true
		}
		if len(ids) != 5 {
			t.Errorf("the ids of five publishes are %v", ids)
		}
		if p := heardOf[*frame.PresenceChange](w.owner); len(p) != 2 || p[0].MsgSerial != 0 || p[1].MsgSerial <= 1 {
			t.Errorf("the owner got %+v", p)
		}
	})
}

// Whatever numbers a hand-written client gives to different messages, each is published under its own ID and acknowledged.
func TestReusedMsgSerialsLoseNothing(t *testing.T) {
	counter := make([]int64, 3*maxRecentFrames)
	for i := range counter {
		counter[i] = int64(i % (2 * maxRecentFrames))
	}
	for name, numbers := range map[string][]int64{
		"always 0": {0, 0, 0, 0, 0}, "always 7": {7, 7, 7}, "decreasing": {5, 3, 1}, "restarting": {0, 1, 2, 1, 2, 3}, "wrapping": counter,
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, w *world, format string) {
				c := w.connect(format)
				defer c.close()
				for i, msgSerial := range numbers {
					c.publish("room", msgSerial, fmt.Sprint("message ", i))
					if pm := c.expect(wire.ActionAck); pm.MsgSerial != msgSerial || pm.Count != 1 {
						t.Errorf("message %d is answered with %d, %d", i, pm.MsgSerial, pm.Count)
					}
				}
				published := heardOf[*frame.Publish](w.owner)
				if len(published) != len(numbers) {
					t.Fatalf("%d of %d are published", len(published), len(numbers))
				}
				for i := 1; i < len(published); i++ {
					if before, p := published[i-1], published[i]; p.MsgSerial <= before.MsgSerial || p.ID == before.ID {
						t.Errorf("an owner would drop %s (%d) after %s (%d)", p.ID, p.MsgSerial, before.ID, before.MsgSerial)
					}
				}
			})
		})
	}
}
