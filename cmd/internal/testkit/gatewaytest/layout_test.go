package gatewaytest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/gateway"
)

// What is held and what waits is found in the partitions of the new layout, and clients hear nothing of it.
func TestLayoutIsChanged(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		c := w.connect(format)
		defer c.close()
		var names []string
		for i := range 20 {
			names = append(names, fmt.Sprint("room-", i))
			c.attach(names[i], nil)
		}
		for turn, n := range []int{64, 16, 16, 8, 256} {
			epoch := uint64(10 * (turn + 1))
			w.unroute()
			synctest.Wait()
			w.owner.set(func(o *owner) { o.heard = nil })
			for i, name := range names {
				c.publish(name, int64(turn*len(names)+i), "while nobody is routed")
			}
			synctest.Wait()
			w.layout(n)
			w.g.FromOwner("n1", 3, epoch-9, &frame.Occupancy{App: "demo", Name: names[0]}) // of the layout before
			w.route(gateway.Route{Node: "n1", Epoch: epoch, Session: epoch})
			time.Sleep(time.Second)
			synctest.Wait()
			registered, published := map[string]uint32{}, map[string]uint32{}
			w.owner.set(func(o *owner) {
				for _, h := range o.heard {
					if h.route.Epoch != epoch {
						t.Errorf("heard %T at epoch %d", h.m, h.route.Epoch)
					}
					switch m := h.m.(type) {
					case *frame.Snapshot:
						for _, r := range m.Registers {
							registered[r.Name] = h.part
						}
					case *frame.Publish:
						published[m.Name] = h.part
					}
				}
			})
			for _, name := range names {
				want := ring.Partition(ring.Hash("demo", name), n)
				if got, ok := registered[name]; !ok || got != want {
					t.Errorf("%d partitions: %s was registered in %d (%v), want %d", n, name, got, ok, want)
				}
				if got, ok := published[name]; !ok || got != want {
					t.Errorf("%d partitions: a publish on %s went to %d (%v), want %d", n, name, got, ok, want)
				}
			}
			for got := 0; got < len(names); {
				switch pm := c.next(); pm.Action {
				case wire.ActionMessage:
					got++
				case wire.ActionAck:
				default:
					t.Errorf("the client heard %+v", pm)
				}
			}
			info := w.g.PartitionInfo()
			held := 0
			for i, p := range info {
				if p.Partition != uint32(i) || p.Owner != "n1" || p.Epoch != epoch || p.Requests != 0 {
					t.Errorf("partition %d is %+v", i, p)
				}
				held += p.Channels
			}
			if len(info) != n || held != len(names) {
				t.Errorf("%d partitions with %d channels, want %d with %d", len(info), held, n, len(names))
			}
		}
	})
}

// A list that is under way when the ring is cut anew has every channel once.
func TestListWhileTheRingIsCutAnew(t *testing.T) {
	for seed := range uint64(40) {
		synctest.Test(t, func(t *testing.T) {
			rnd, chance := rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 2)) // of the caller, and of the shard
			l := newLibrary(t, 16, 300)
			defer l.g.Close()
			epoch := uint64(1)
			l.cuts = map[uint64]int{}
			l.before = func() bool {
				if len(l.cuts) == 12 || chance.IntN(8) > 0 {
					return true
				}
				// This answer is lost with the layout.
				epoch++
				n := 8 << chance.IntN(6)
				l.cuts[epoch] = n
				l.g.Layout(n)
				for p := range uint32(n) {
					l.g.Routed(p, gateway.Route{Node: "n1", Epoch: epoch, Session: epoch})
				}
				return false
			}
			var got []frame.Listed
			for after := (&frame.Position{}); after != nil; {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				items, next, err := l.g.Channels().List(ctx, "", *after, "", 1+rnd.IntN(60))
				cancel()
				if err != nil {
					t.Fatal(err)
				}
				got, after = append(got, items...), next
			}
			if !slices.Equal(got, l.channels) {
				t.Errorf("seed %d: listed %d channels, want %d", seed, len(got), len(l.channels))
			}
		})
	}
}
