package host

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// awayArchive cannot be read while the nodes that have the messages are away.
type awayArchive struct {
	*MemoryArchive
	away atomic.Bool
}

func (a *awayArchive) Read(c frame.Position, r channel.StoredRange, yield func(channel.Stamp, []byte) bool) error {
	if a.away.Load() {
		return errors.New("away")
	}
	return a.MemoryArchive.Read(c, r, yield)
}

// whileAway runs a test on a house whose stored messages are away.
func whileAway(t *testing.T, test func(*testing.T, *house, *awayArchive)) {
	synctest.Test(t, func(t *testing.T) {
		disk := &awayArchive{MemoryArchive: NewMemoryArchive(0)}
		disk.away.Store(true)
		test(t, newHouse(t, func(c *Config) {
			c.Archive = disk
			c.Settings = func(string, string) channel.Settings { return lasting }
		}).serve(boot1), disk)
	})
}

// TestRefusedPublishIsNotDeliveredLater: a publish does not wait for stored messages for longer than its gateway does. Who is attached is known
// when they are back.
func TestRefusedPublishIsNotDeliveredLater(t *testing.T) {
	whileAway(t, func(t *testing.T, h *house, disk *awayArchive) {
		h.attach(boot1, "room", 1)
		if p := h.put("late", frame.Message{}); p != nil {
			t.Fatalf("answered at once: %+v", p)
		}
		time.Sleep(heldFor)
		synctest.Wait()
		if p := one[*frame.Published](h, boot1); p.Refusal != frame.StoreUnavailable {
			t.Errorf("after %v: %+v, want busy", heldFor, p)
		}
		disk.away.Store(false)
		time.Sleep(heldFor)
		synctest.Wait()
		if r := one[*frame.Registered](h, boot1); r.Counts[frame.Subscribers] != 1 {
			t.Errorf("%+v, want one subscriber", r)
		}
		if r := h.past(frame.History{}); len(r.Deliveries) != 0 {
			t.Errorf("delivered although it was refused: %+v", r.Deliveries)
		}
		h.say("next")
	})
}

// TestWhatWaitsForTheDiskStaysInOrder: what a connection published behind a refused message is refused as well, and all others stay.
func TestWhatWaitsForTheDiskStaysInOrder(t *testing.T) {
	whileAway(t, func(t *testing.T, h *house, disk *awayArchive) {
		say := func(conn string, n int64) {
			text := fmt.Sprint(conn, ":", n)
			h.FromGateway(boot1, 0, h.epoch, &frame.Publish{
				App: "app", Name: "room", Req: uint64(n), ConnID: conn, MsgSerial: n, ID: text, Messages: []frame.Message{{Kind: frame.StringData, Data: []byte(text)}},
			})
		}
		answers := func(want ...string) {
			t.Helper()
			synctest.Wait()
			var got []string
			for _, m := range h.in.take(boot1) {
				p := m.(*frame.Published)
				got = append(got, fmt.Sprint(p.Req, " ", p.Refusal))
			}
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("answers %v, want %v", got, want)
			}
		}
		say("ann", 1)
		time.Sleep(heldFor / 2)
		say("bob", 2)
		say("ann", 3)
		say("cleo", 4)
		time.Sleep(heldFor / 2)
		answers(fmt.Sprint("1 ", frame.StoreUnavailable), fmt.Sprint("3 ", frame.StoreUnavailable))
		disk.away.Store(false)
		time.Sleep(heldFor/2 - time.Millisecond)
		answers(fmt.Sprint("2 ", frame.Accepted), fmt.Sprint("4 ", frame.Accepted))
		if got := texts(h.past(frame.History{})); got != "bob:2 cleo:4" {
			t.Errorf("published are %s", got)
		}
	})
}

// TestRequestsForAnAbsentDiskAreBounded: beyond a bound they are refused at once.
func TestRequestsForAnAbsentDiskAreBounded(t *testing.T) {
	whileAway(t, func(t *testing.T, h *house, _ *awayArchive) {
		for req := range uint64(channel.MaxPending + 1) {
			h.publish(boot1, "room", req)
			synctest.Wait()
		}
		if p := one[*frame.Published](h, boot1); p.Req != channel.MaxPending || p.Refusal != frame.StoreUnavailable {
			t.Errorf("%+v, want that the last one is refused", p)
		}
	})
}

// TestAcceptedPublishIsNeverCalledRefused: an owner before may have accepted a publish that is retried. This one has taken over its memory.
func TestAcceptedPublishIsNeverCalledRefused(t *testing.T) {
	whileAway(t, func(t *testing.T, h *house, disk *awayArchive) {
		if p := h.put("retried", frame.Message{}); p != nil {
			t.Fatalf("answered at once: %+v", p)
		}
		p := h.layout.Load().part(0)
		pos, _ := p.place("app", "room")
		p.mu.Lock()
		a := p.channels.find(pos)
		p.mu.Unlock()
		d := &frame.Delivery{ID: "retried", Serial: serial.At(time.Now().UnixMilli(), 0).Format("x"), TimeMs: time.Now().UnixMilli(), Messages: make([]frame.Message, 1)}
		a.mu.Lock()
		a.state.Adopt(replicaWith(lasting, h.moment(), d), false)
		a.mu.Unlock()
		time.Sleep(heldFor)
		synctest.Wait()
		h.silent(boot1)
		disk.away.Store(false)
		time.Sleep(heldFor)
		if p := h.put("retried", frame.Message{}); p == nil || p.Serial != d.Serial {
			t.Errorf("retried again: %+v, want %s", p, d.Serial)
		}
	})
}
