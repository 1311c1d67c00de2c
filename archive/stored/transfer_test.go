package stored

import (
	"testing"
	"time"

	"innkeeper/channel"
)

func (w *world) expectRead(node, want string) {
	w.Helper()
	if got := w.read(node, channel.StoredRange{}, 0); got != want {
		w.Errorf("%s reads %q, want %q", node, got, want)
	}
}

func (w *world) occupySlots(node string) {
	for range fetchesMax {
		w.runs[node].slots <- struct{}{}
	}
}

// obstacles are the reasons for which the transfers of a node wait.
var obstacles = map[string]func(w *world, node string){
	"for room":   func(w *world, node string) { w.fill(node, 8) },
	"for a slot": (*world).occupySlots,
}

func TestFullDiskCompletesAFetchThatCopiesNothing(t *testing.T) {
	inFakeTime(t, func(w *world) {
		w.fill("b", 1)
		w.joins("b", 50, "a")
		time.Sleep(time.Second)
		if n := w.runs["b"].Fetching(); n != 0 {
			w.Errorf("b is fetching %d partitions", n)
		}
		w.alone("b", numbers(1, 40, 1))
	})
}

func TestTransferThatWaitsForRoomHoldsNoSlot(t *testing.T) {
	inFakeTime(t, func(w *world) {
		w.fill("c", 8)
		c := w.start("c")
		w.joins("c", 50, "a")
		time.Sleep(time.Second)
		if c.Fetching() != 1 || len(c.slots) != 0 {
			w.Errorf("%d partitions are waiting, in %d slots; want 1 in 0", c.Fetching(), len(c.slots))
		}
		w.fill("c", 12)
		time.Sleep(3 * roomEvery)
		if c.Fetching() != 1 {
			w.Error("the transfer resumed with 12% free")
		}
		w.fill("c", 14)
		time.Sleep(3 * roomEvery)
		w.alone("c", numbers(1, 40, 1))
	})
}

// d gets its messages from c, which has joined again and still lacks those from before it first joined.
func TestReadsFollowASourceThatIsFetchingWhileTheTransferWaits(t *testing.T) {
	for name, obstruct := range obstacles {
		t.Run(name, func(t *testing.T) {
			inFakeTime(t, func(w *world) {
				w.fill("c", 8)
				w.start("c")
				w.joins("c", 40, "a")
				w.publish(41, 41, "c", "a")
				w.joins("c", 60, "b")
				w.start("d")
				obstruct(w, "d")
				w.joins("d", 50, "c")
				time.Sleep(3 * time.Second)
				w.expectRead("d", numbers(1, 41, 1))
			})
		})
	}
}

// After a repartition, a partition has a source for each former partition. The channel is in the second one.
func TestAllSourcesAreReadWhileTheFirstTransferWaits(t *testing.T) {
	for name, obstruct := range obstacles {
		t.Run(name, func(t *testing.T) {
			inFakeTime(t, func(w *world) {
				other := lobby
				other.Hash, other.Name = lobby.Hash-1, "chat:other"
				w.await("message", func(done func()) {
					w.runs["a"].Write(other, hour, []channel.Stored{{At: w.at(1), Data: payload(1)}}, done)
				})
				c := w.start("c")
				obstruct(w, "c")
				holders := []channel.Holders{
					{Layout: 1, Last: other.Hash, Nodes: []string{"a"}},
					{Layout: 1, First: lobby.Hash, Last: 1<<64 - 1, Nodes: []string{"a", "b"}},
				}
				w.await("mark", func(done func()) { c.SetSince(1, 0, w.at(50), holders, done) })
				time.Sleep(time.Second)
				w.expectRead("c", numbers(1, 40, 1))
				w.cut("a", true)
				time.Sleep(time.Second)
				w.expectRead("c", numbers(1, 40, 1))
			})
		})
	}
}

func TestSpaceNeededByATransfer(t *testing.T) {
	for _, c := range []struct {
		size       int64
		partitions int
		total      uint64
		resuming   bool
		want       uint64
	}{
		{0, 128, 4e12, true, 0},
		{1, 128, 4e12, false, 5e9},
		{19e6, 128, 4e12, true, 5e9},
		{20e6, 128, 4e12, false, 10e9},
		{20e6, 128, 70e9, true, 10e9},
		{20e6, 8, 4e12, false, 5e9},
		{1e6, 128, 1e9, false, 1e8},
		{1, 0, 1e9, false, 5e7},
	} {
		if got := spaceNeeded(c.size, c.partitions, c.total, c.resuming); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
