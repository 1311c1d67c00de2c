package host

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
)

// lateDisk is an archive after a restart of all nodes. The channel's last publish is only on another node, which is not back yet.
type lateDisk struct {
	*MemoryArchive
	last      channel.Stored
	back      atomic.Bool
	afterRead func()
}

func (d *lateDisk) Read(c frame.Position, r channel.StoredRange, yield func(channel.Stamp, []byte) bool) error {
	defer d.afterRead()
	back := d.back.Load()
	if r.Complete && !back {
		return errors.New("waiting for a node that may have newer messages")
	}
	return d.MemoryArchive.Read(c, r, func(at channel.Stamp, data []byte) bool { return at == d.last.At && !back || yield(at, data) })
}

func (d *lateDisk) CompleteSince(layout uint64, part uint32) channel.Stamp {
	if !d.back.Load() {
		return channel.Stamp{}
	}
	return d.Since(layout, part)
}

// restartWithLateDisk runs before, cuts the power, and returns the next process.
func restartWithLateDisk(t *testing.T, settings channel.Settings, before func(*house)) (*house, *lateDisk) {
	start := func(disk channel.Archive, series string) *house {
		return newHouse(t, func(c *Config) {
			c.Archive, c.Series = disk, series
			c.Settings = func(string, string) channel.Settings { return settings }
		}).serve(boot1)
	}
	disk := NewMemoryArchive(0)
	h := start(disk, "first")
	time.Sleep(time.Second)
	before(h)
	late := &lateDisk{MemoryArchive: disk.PowerFailure(0), afterRead: func() {}}
	rows := late.disk.channels[positionOf("app", "room")]
	late.last = rows[len(rows)-1]
	time.Sleep(time.Second)
	return start(late, "second"), late
}

// A channel reads its recent publishes and its stream separately. If only the latter covered a disk, the epoch would continue, and
// the offset of that disk's last publish would be used again.
func TestDiskReturnsBetweenTheReadsOfAChannel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := lasting
		settings.Stream = history.StreamConfig{Size: 10, TTL: time.Hour}
		var first string
		h, disk := restartWithLateDisk(t, settings, func(h *house) {
			h.say("a")
			first = h.say("b")
		})
		disk.afterRead = func() { disk.back.Store(true) }
		h.put("id-b", frame.Message{Kind: frame.StringData, Data: []byte("b")})
		time.Sleep(time.Second)
		h.in.take(boot1)
		if got := texts(h.past(frame.History{ByOffset: &frame.OffsetQuery{Limit: 10}})); got != "a b" {
			t.Errorf("the stream has %q, want a b", got)
		}
		if again := h.say("b"); again != first {
			t.Errorf("the retry has the serial %s, want %s", again, first)
		}
	})
}

// If a job continued from the earlier receipt, it would repeat the reply that the other disk has.
func TestPositionWaitsForALateDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, disk := restartWithLateDisk(t, lasting, func(h *house) {
			for _, question := range []string{"first", "second"} {
				h.FromGateway(boot1, 0, h.epoch, &frame.Publish{
					App: "app", Name: "room", Req: 1, ID: question, MsgSerial: frame.NoSerial, Messages: []frame.Message{{Name: "answer"}},
					Receipt: &frame.Receipt{Group: "g", Role: frame.RolePosition, After: question},
				})
				synctest.Wait()
			}
		})
		if r := h.past(frame.History{ReceiptOf: "g"}); r.Refusal != frame.StoreUnavailable {
			t.Errorf("without the other disk, the position is reported: %+v", r)
		}
		disk.back.Store(true)
		if r := h.past(frame.History{ReceiptOf: "g"}); len(r.Deliveries) != 1 || r.Deliveries[0].Receipt.After != "second" {
			t.Errorf("the position is not after the second question: %+v", r)
		}
	})
}
