package host

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
)

// TestListAfterAnOwnerChange: a List is answered when all channels know what the gateways hold.
func TestListAfterAnOwnerChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHouse(t, func(c *Config) { c.Workers = 1 })
		release := make(chan struct{})
		h.log.onRead = func() { // the partition is about to open; its channels come after this
			h.log.onRead = nil
			b := &blocker{release: release}
			b.Init(h.sys, b)
			b.Offer(channel.Input{}, 1)
		}
		h.SetMembers([]frame.GatewayID{boot1, boot2})
		h.acquire()
		publisher := h.reg(boot2, "only published to", 0, false)
		publisher.Counts[frame.Connections], publisher.Counts[frame.Publishers] = 1, 1
		h.snapshot(boot1, h.reg(boot1, "room", 2, false))
		h.snapshot(boot2, h.reg(boot2, "room", 1, false), publisher)
		synctest.Wait()
		if s := h.Stats(); s.Serving != 1 {
			t.Fatalf("not served: %+v", s)
		}
		h.FromGateway(boot1, 0, h.epoch, &frame.List{Req: 5})
		early := h.in.take(boot1)
		close(release)
		synctest.Wait()
		if len(early) > 0 {
			t.Fatalf("answered before the channels know: %+v", early[0])
		}
		subscribers := map[string]int32{}
		m := one[*frame.ListResult](h, boot1)
		for _, c := range m.Channels {
			subscribers[c.Name] = c.Counts[frame.Subscribers]
		}
		if m.Req != 5 || m.Refusal != frame.Accepted || len(subscribers) != 2 || subscribers["room"] != 3 {
			t.Errorf("%+v, want both channels, and three subscribers of room", m)
		}
	})
}

// stuckArchive cannot be read until it is released.
type stuckArchive struct {
	*MemoryArchive
	release chan struct{}
}

func (a stuckArchive) Read(c frame.Position, r channel.StoredRange, yield func(channel.Stamp, []byte) bool) error {
	<-a.release
	return a.MemoryArchive.Read(c, r, yield)
}

// TestListWaitsForNoDisk: while a channel's stored messages cannot be read, the lists that would include it are refused. It does not keep
// other lists from being answered, nor the next owner from being asked.
func TestListWaitsForNoDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := stuckArchive{NewMemoryArchive(0), make(chan struct{})}
		h := newHouse(t, func(c *Config) {
			c.Archive = disk
			c.Settings = func(_, name string) channel.Settings {
				if name == "stored" {
					return lasting
				}
				return standSettings
			}
		})
		release := sync.OnceFunc(func() { close(disk.release) })
		defer release()
		take := func() {
			h.SetMembers([]frame.GatewayID{boot1})
			h.acquire()
			h.snapshot(boot1, h.reg(boot1, "stored", 1, false), h.reg(boot1, "room", 1, false))
			synctest.Wait()
			h.FromGateway(boot1, 0, h.epoch, &frame.List{Req: 5})
			synctest.Wait()
			h.silent(boot1)
		}
		take()
		h.Release(0, h.log.next(0))
		if m := one[*frame.ListResult](h, boot1); m.Refusal != frame.NotOwner {
			t.Errorf("when the term ends: %+v", m)
		}
		take()
		time.Sleep(listPatience + time.Second)
		synctest.Wait()
		if m := one[*frame.ListResult](h, boot1); m.Refusal != frame.StoreUnavailable || len(m.Channels) > 0 {
			t.Errorf("G6: a list with a channel that is still loading was not refused: %+v", m)
		}

		expect := func(q frame.List, want ...string) {
			t.Helper()
			h.FromGateway(boot1, 0, h.epoch, &q)
			m := one[*frame.ListResult](h, boot1)
			var got []string
			for _, l := range m.Channels {
				got = append(got, fmt.Sprint(l.Name, "=", l.Counts[frame.Subscribers]))
			}
			if slices.Sort(got); m.Refusal != frame.Accepted || !slices.Equal(got, want) {
				t.Errorf("%+v: got %v with refusal %v, want %v", q, got, m.Refusal, want)
			}
		}
		expect(frame.List{App: "app", Prefix: "ro"}, "room=1")
		expect(frame.List{App: "other"})
		expect(frame.List{After: frame.Position{Hash: ring.Last(0, 1)}, Limit: 1}) // a gateway's check of the owner

		release()
		synctest.Wait()
		h.in.take(boot1)
		expect(frame.List{}, "room=1", "stored=1")
	})
}

// TestAppWalksVisitNoOtherApp surrounds an app with 100,000 entries that have no activation, so visiting one of them panics.
func TestAppWalksVisitNoOtherApp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := standSettings
		h := newHouse(t, func(c *Config) { c.Settings = func(string, string) channel.Settings { return settings } }).serve(boot1)
		for i := range 10 {
			h.publish(boot1, fmt.Sprint("room-", i), uint64(i))
		}
		synctest.Wait()
		p := &h.layout.Load().parts[0]
		list := func() (names []string, room int) {
			for q, more := (frame.List{App: "app", Limit: 4}), true; more; {
				page := p.list(boot1, h.epoch, &q)
				for _, l := range page.Channels {
					names, q.After = append(names, l.Name), frame.Position{Hash: ring.Hash(l.App, l.Name), App: l.App, Name: l.Name}
				}
				more = page.More
			}
			return names, cap(p.list(boot1, h.epoch, &frame.List{App: "app"}).Channels)
		}
		alone, roomAlone := list()

		var own []*activation
		p.locked(func() {
			own = slices.Collect(p.channels.all)
			for i := range 100_000 {
				name := fmt.Sprint("room-", i)
				p.channels.put(frame.Position{Hash: ring.Hash("large", name), App: "large", Name: name}, nil)
			}
		})
		defer p.locked(func() { // Close visits every channel
			p.channels = newRegistry(1)
			for _, a := range own {
				p.channels.put(a.position(), a)
			}
		})

		if beside, room := list(); len(alone) != 10 || !slices.Equal(beside, alone) || room != roomAlone {
			t.Errorf("listed %v with room for %d; alone, %v with room for %d", beside, room, alone, roomAlone)
		}
		if n, _ := h.ChannelsInUse("app"); n != 10 {
			t.Errorf("%d channels are in use, want 10", n)
		}
		h.Forget(channel.Forgotten{App: "app"})
		synctest.Wait()
		settings.IdleClose = 0
		h.ReconfigureApps([]string{"absent", "app"})
		synctest.Wait()
		if names, _ := list(); len(names) != 0 {
			t.Errorf("%v are still open with an idle time of 0", names)
		}
	})
}
