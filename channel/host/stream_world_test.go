package host

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
)

var seaStream = channel.Stream{Size: 40, TTL: time.Hour, MetaTTL: 24 * time.Hour}

// offsetChecker watches everything that gateways receive, and fails if an offset names two messages of one epoch.
type offsetChecker struct {
	t *testing.T

	mu      sync.Mutex
	ids     map[string]map[uint64]string // by epoch and offset
	queries uint64
	answer  *frame.HistoryResult
}

// queryRequests is above the request numbers of the simulated gateways.
const queryRequests = 1 << 40

func withStream(w *sea) { w.offsets = &offsetChecker{t: w.T, ids: map[string]map[uint64]string{}} }

func (c *offsetChecker) see(m frame.ToGateway) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch m := m.(type) {
	case *frame.Registered:
		c.epoch(m.Epoch)
	case *frame.Delivery:
		c.record(m)
	case *frame.HistoryResult:
		for _, d := range m.Deliveries {
			c.record(d)
		}
		if m.Req > queryRequests {
			c.answer = m
		}
	}
}

func (c *offsetChecker) epoch(epoch string) map[uint64]string {
	if epoch == "" {
		c.t.Error("a frame of a stream has no epoch")
	}
	if c.ids[epoch] == nil {
		c.ids[epoch] = map[uint64]string{}
	}
	return c.ids[epoch]
}

func (c *offsetChecker) record(d *frame.Delivery) {
	if ids := c.epoch(d.Epoch); !d.IsEmpty() {
		if id, used := ids[d.Offset]; d.Offset == 0 || used && id != d.ID {
			c.t.Errorf("offset %d of epoch %s is used for %q and %q", d.Offset, d.Epoch, id, d.ID)
		}
		ids[d.Offset] = d.ID
	}
}

// readStream returns the whole stream.
func (w *sea) readStream() *frame.HistoryResult {
	c := w.offsets
	c.mu.Lock()
	c.queries, c.answer = c.queries+1, nil
	q := &frame.History{App: "app", Name: "room", Req: queryRequests + c.queries, ByOffset: &frame.OffsetQuery{Limit: -1}}
	c.mu.Unlock()
	w.owner.host.FromGateway(w.owner.id, w.part(), w.epoch, q)
	time.Sleep(100 * time.Millisecond)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.answer == nil || c.answer.Refusal != frame.Accepted {
		w.Fatalf("the answer to a query by offset is %+v", c.answer)
	}
	return c.answer
}

// judgeStream checks that the stream has exactly its latest messages. Without power failures, the epoch must never change.
func (w *sea) judgeStream() {
	c := w.offsets
	if c == nil {
		return
	}
	r := w.readStream()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.ids) != 1 && !w.lasting {
		w.Errorf("the channel had %d epochs although nothing was lost", len(c.ids))
	}
	if want := min(int(r.Offset), seaStream.Size); len(r.Deliveries) != want || int(r.Offset) != len(c.ids[r.Epoch]) {
		w.Errorf("the stream has %d messages up to offset %d; want %d, up to %d", len(r.Deliveries), r.Offset, want, len(c.ids[r.Epoch]))
	}
}

func TestOffsetsSurviveFailoversAndMoves(t *testing.T) {
	for seed := *worldFrom; seed < *worldFrom+uint64(*worldSeeds+15)/16; seed++ {
		playSea(t, seed, false, withStream)
		playSea(t, seed, true, withStream)
	}
}

// playStream runs a script on three nodes whose stream has 50 messages, all older than the retention.
func playStream(t *testing.T, persisted bool, script func(w *sea)) (before, after *frame.HistoryResult) {
	synctest.Test(t, func(t *testing.T) {
		w := &sea{
			T: t, lasting: persisted, lossy: true, replicas: 1, rnd: rand.New(rand.NewPCG(1, 1)), links: map[[2]string]*simLink{},
			acked: map[string]string{}, changed: map[string]int{}, table: ring.Table{Slots: make([]ring.Slot, 1)}, log: newFakeLog(t, time.Millisecond),
		}
		withStream(w)
		for range 3 {
			w.launch()
		}
		w.commit(w.ships[0], true)
		w.settled()
		for range 50 {
			w.owner.say()
		}
		time.Sleep(10 * time.Minute)
		before = w.readStream()
		script(w)
		w.settled()
		after = w.readStream()
		for _, s := range w.ships {
			s.host.Close()
		}
		w.log.inner.Wait()
		for _, l := range w.links {
			close(l.wake)
		}
		w.sailing.Wait()
	})
	return before, after
}

func TestEpochChangesOnlyIfOffsetsMayBeLost(t *testing.T) {
	failOver := func(w *sea) {
		w.sink(w.owner)
		w.commit(w.ships[0], true)
		w.settled()
	}
	restart := func(w *sea) {
		ships := w.ships
		w.mu.Lock()
		w.ships = nil
		w.mu.Unlock()
		for _, s := range ships {
			s.host.Close()
		}
		time.Sleep(time.Second)
		for _, s := range ships {
			w.boot(&ship{sea: w, id: s.id, disk: s.disk})
		}
		w.owner = nil
		w.commit(w.ships[1], true)
	}
	for _, c := range []struct {
		name              string
		persisted, stable bool
		script            func(*sea)
	}{
		{"two failovers", false, true, func(w *sea) { failOver(w); failOver(w) }},
		{"new layout", false, true, func(w *sea) { w.cut(4, w.ships[2]) }},
		{"restart of all nodes", false, false, restart},
		{"restart of all nodes with persist", true, true, restart},
		{"restart and failover with persist", true, true, func(w *sea) { restart(w); w.settled(); failOver(w) }},
		{"loss of the only in-sync replica", false, false, func(w *sea) {
			w.followBy()
			w.sever(w.follower)
			w.owner.say() // only the owner has it
			w.settled()
			failOver(w)
		}},
		{"restart with disks that may be incomplete", true, false, func(w *sea) {
			for _, s := range w.ships {
				s.disk.unverified.Store(true)
			}
			restart(w)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			before, after := playStream(t, c.persisted, c.script)
			describe := func(r *frame.HistoryResult) string {
				return fmt.Sprintf("%d messages up to %d", len(r.Deliveries), r.Offset)
			}
			want := map[bool]string{true: "40 messages up to 50", false: "0 messages up to 0"}
			if describe(before) != want[true] || describe(after) != want[c.stable] || (after.Epoch == before.Epoch) != c.stable {
				t.Errorf("epoch %s with %s became epoch %s with %s", before.Epoch, describe(before), after.Epoch, describe(after))
			}
		})
	}
}
