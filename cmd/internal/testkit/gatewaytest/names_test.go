package gatewaytest

import (
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/gateway"
)

func TestAConnectionWithSeveralNamesCountsOnce(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		expect := func(connections, subscribers, publishers int32) {
			t.Helper()
			synctest.Wait()
			heard := heardOf[*frame.Register](w.owner)
			want := frame.Counts{frame.Connections: connections, frame.Subscribers: subscribers, frame.Publishers: publishers}
			if got := heard[len(heard)-1].Counts; got != want {
				t.Errorf("the counts are %v, want %v", got, want)
			}
		}
		detach := func(c *client, name string) {
			c.send(wire.AppendDetach(nil, c.f, name))
			c.expect(wire.ActionDetached)
		}
		subscribe, publish := map[string]string{"modes": "subscribe"}, map[string]string{"modes": "publish"}
		w.warm("room")
		c, other := w.connect(format), w.connect(format)
		defer c.close()
		defer other.close()
		c.attach("room", subscribe)
		c.attach("[?rewind=1]room", subscribe)
		expect(1, 1, 0)
		c.attach("[?echo=false]room", publish)
		expect(1, 1, 1)
		other.attach("room", subscribe)
		expect(2, 2, 1)
		detach(c, "room")
		expect(2, 2, 1)
		c.attach("[?rewind=1]room", publish)
		expect(2, 1, 1)
		detach(c, "[?echo=false]room")
		expect(2, 1, 1)
		detach(c, "[?rewind=1]room")
		expect(1, 1, 0)
	})
}

// The owner would otherwise wait for a second client after this one has returned.
func TestAConnectionWithSeveralNamesDepartsOnce(t *testing.T) {
	withLossGrace := func(c *gateway.Config) { c.LossGrace = func(string, string) time.Duration { return time.Minute } }
	bubbleWith(t, withLossGrace, func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		c.attach("room", nil)
		c.attach("[?rewind=1]room", nil)
		c.close()
		r, _ := await1(t, w.owner, func(r *frame.Register) bool { return r.Departures != nil })
		if d := r.Departures; d.Attachments != 1 || d.Subscribers != 1 {
			t.Errorf("the departures are %+v, want one subscriber", d)
		}
	})
}
