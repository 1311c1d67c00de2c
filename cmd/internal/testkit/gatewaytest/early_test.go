package gatewaytest

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

// reconnect returns a client that has resumed its connection, and has not attached yet.
func (w *world) reconnect(format string) *client {
	first := w.open(format + "&clientId=alice")
	key := first.expect(wire.ActionConnected).Details.ConnectionKey
	first.close()
	return w.connect(format + "&clientId=alice&resume=" + key)
}

func TestPresenceWaitsForTheAttachOfAReturningClient(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		c := w.reconnect(format)
		defer c.close()
		c.says(frame.Enter, "room", 0, "")
		c.publish("room", 1, "hello")
		c.says(frame.Enter, "hall", 2, "")
		c.send(wire.AppendDetach(nil, c.f, "elsewhere"))
		c.expect(wire.ActionDetached)
		if n := len(heardOf[*frame.Publish](w.owner)); n > 0 {
			t.Errorf("%d publishes have overtaken the enter", n)
		}
		began := time.Now()
		for _, name := range []string{"hall", "room"} {
			c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: name}))
		}
		for acked := 0; acked < 3; {
			switch pm := c.next(); pm.Action {
			case wire.ActionAck:
				acked += int(pm.Count)
			case wire.ActionNack:
				t.Fatalf("request %d is refused: %v", pm.MsgSerial, pm.Error)
			}
		}
		if n := len(heardOf[*frame.PresenceChange](w.owner)); n != 2 || time.Since(began) > time.Second {
			t.Errorf("the owner has %d presence changes after %v, want 2 at once", n, time.Since(began))
		}
	})
}

func TestPresenceWithoutAnAttachIsRefusedInTheEnd(t *testing.T) {
	for name, k := range map[string]struct {
		then  func(*client)
		after time.Duration
	}{
		"nothing follows": {func(*client) {}, 5 * time.Second},
		"a detach":        {func(c *client) { c.send(wire.AppendDetach(nil, c.f, "room")) }, 0},
		"too many bytes": {func(c *client) {
			for serial := range int64(9) {
				c.publish("other", 1+serial, strings.Repeat("x", 30<<10))
			}
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, w *world, format string) {
				c := w.reconnect(format)
				defer c.close()
				c.says(frame.Enter, "room", 0, "")
				k.then(c)
				time.Sleep(k.after)
				synctest.Wait()
				began := time.Now()
				if pm := c.expect(wire.ActionNack); pm.Error.Code != errcode.PresenceState || time.Since(began) > time.Second {
					t.Errorf("got %v after another %v", pm.Error, time.Since(began))
				}
			})
		})
	}
}
