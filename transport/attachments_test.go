package transport

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"innkeeper/transport/ably/wire"
)

// Whatever is attached and detached in whatever order, each name is found as long as it is there, and attachments to one
// channel share what they have to.
func TestAttachmentsAreFound(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := attachments{}
		want := map[string]*attachment{}
		all := rapid.SliceOfN(rapid.IntRange(0, 3*indexFrom), 0, 8*indexFrom).Draw(t, "names")
		for _, n := range all {
			name, key := fmt.Sprint("room", n), channelKey{"demo", fmt.Sprint("room", n/2)}
			if want[name] != nil {
				if got := s.remove(name); got != want[name] {
					t.Fatalf("removed %v, want %v", got, want[name])
				}
				delete(want, name)
			} else {
				a := &attachment{name: name, key: key, names: s.namesOf(key)}
				if a.names == nil {
					a.names = new(names)
				}
				s.add(a)
				want[name] = a
			}
			if s.len() != len(want) || s.remove("nobody") != nil {
				t.Fatalf("%d attachments, want %d", s.len(), len(want))
			}
		}
		shared := map[channelKey]*names{}
		for name, a := range want {
			if s.find(name) != a {
				t.Errorf("%s is not found", name)
			}
			if before := shared[a.key]; before != nil && before != a.names || s.namesOf(a.key) != a.names {
				t.Errorf("%s does not share with the others on %v", name, a.key)
			}
			shared[a.key] = a.names
		}
		if s.index != nil && (len(s.index.places) != len(want) || len(s.index.names) != len(shared)) {
			t.Errorf("%d names and %d channels are indexed, want %d and %d", len(s.index.places), len(s.index.names), len(want), len(shared))
		}
	})
}

// A client may attach to thousands of channels and read the answers later, even if all of them come at once.
func TestThousandsOfChannelsOnOneConnection(t *testing.T) {
	const channels = 3000
	w := newWorld(t, false, func(c *GatewayConfig) { c.MaxChannels, c.OutboxBytes = channels, 64<<10 })
	defer w.close()
	w.unroute()
	c := w.connect("format=json")
	for i := range channels {
		c.send(wire.AppendAttach(nil, c.f, &wire.Attach{Channel: fmt.Sprint("room", i)}))
	}
	eventually(t, "all are requested", func() bool { return w.g.Stats().Attachments == channels })
	w.route(Route{Node: "n1", Epoch: 1, Session: 2})
	for range channels {
		c.expect(wire.ActionAttached)
	}
	c.quiet()
	c.close()
	eventually(t, "all are left", func() bool { return w.g.Stats().Attachments == 0 })
}
