package clock

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// testCluster is a set of clocks that ask each other directly. The fake time of the test is the true time.
type testCluster struct {
	t     *testing.T
	ids   []string
	nodes map[string]*testNode
}

type testNode struct {
	clock  atomic.Pointer[Clock] // nil while the node is down
	skew   atomic.Int64
	asleep atomic.Int64 // time spent suspended
	delay  atomic.Int64 // of its answers
	stop   func()

	mu  sync.Mutex
	log bytes.Buffer
}

func (n *testNode) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.log.Write(p)
}

func (n *testNode) logged(text string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return strings.Count(n.log.String(), text)
}

func runCluster(t *testing.T, ids string, test func(c *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{t: t, ids: strings.Split(ids, ""), nodes: map[string]*testNode{}}
		for _, id := range c.ids {
			c.nodes[id] = &testNode{stop: func() {}}
		}
		defer c.stop(ids)
		test(c)
	})
}

func (c *testCluster) start(ids string) {
	for id := range strings.SplitSeq(ids, "") {
		n, began := c.nodes[id], time.Now()
		clock := New(Config{
			Node: id, Electors: func() []string { return c.ids }, Peers: func() []string { return c.peersOf(id) }, Ask: c.ask,
			Boottime: func() time.Duration { return time.Since(began) + time.Duration(n.asleep.Load()) },
			Skew:     func() time.Duration { return time.Duration(n.skew.Load() + n.asleep.Load()) },
			Logger:   slog.New(slog.NewTextHandler(n, nil)),
		})
		n.clock.Store(clock)
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() { clock.Run(ctx) })
		n.stop = func() { cancel(); running.Wait() }
	}
}

func (c *testCluster) stop(ids string) {
	for id := range strings.SplitSeq(ids, "") {
		c.nodes[id].stop()
		c.nodes[id].clock.Store(nil)
	}
}

func (c *testCluster) peersOf(self string) (peers []string) {
	for id, n := range c.nodes {
		if id != self && n.clock.Load() != nil {
			peers = append(peers, id)
		}
	}
	return peers
}

func (c *testCluster) ask(ctx context.Context, id string) ([]byte, error) {
	n := c.nodes[id]
	clock := n.clock.Load()
	if clock == nil {
		return nil, errors.New("down")
	}
	answer := clock.Answer()
	select {
	case <-time.After(time.Millisecond + time.Duration(n.delay.Load())):
		return answer, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *testCluster) clock(id string) *Clock { return c.nodes[id].clock.Load() }

func (c *testCluster) skew(ids string, by time.Duration) {
	for id := range strings.SplitSeq(ids, "") {
		c.nodes[id].skew.Store(int64(by))
	}
}

func (c *testCluster) wantOffset(what string, got time.Time, want time.Duration) {
	c.t.Helper()
	if offset := time.Until(got); (offset - want).Abs() > 10*time.Millisecond {
		c.t.Fatalf("%s is %v from the true time, want %v", what, offset, want)
	}
}

// wantTrueTime checks for five seconds that the nodes are synchronized to the true time.
func (c *testCluster) wantTrueTime(ids string) {
	c.t.Helper()
	for range 50 {
		for id := range strings.SplitSeq(ids, "") {
			if !c.clock(id).Synchronized() || !c.clock(id).Settled() {
				c.t.Fatalf("%s is not synchronized", id)
			}
			c.wantOffset("Now on "+id, c.clock(id).Now(), 0)
			c.wantOffset("Earliest on "+id, c.clock(id).Earliest(), 0)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func forEachSkew(t *testing.T, ids string, test func(c *testCluster, skew time.Duration)) {
	const year = 365 * 24 * time.Hour
	for _, skew := range []time.Duration{3 * time.Second, -3 * time.Second, 2 * time.Hour, -2 * time.Hour, 60 * year, -40 * year} {
		t.Run(fmt.Sprint(skew), func(t *testing.T) { runCluster(t, ids, func(c *testCluster) { test(c, skew) }) })
	}
}

func TestMinorityStartsWithWrongClocks(t *testing.T) {
	forEachSkew(t, "abcde", func(c *testCluster, skew time.Duration) {
		c.skew("ab", skew)
		c.start("abcde")
		time.Sleep(100 * time.Millisecond)
		c.wantTrueTime("abcde")
		for _, id := range c.ids {
			if got, ok := c.clock(id).Offset("a"); !ok || (got-skew).Abs() > 10*time.Millisecond {
				c.t.Errorf("%s measured an offset of %v (%v) for a, want %v", id, got, ok, skew)
			}
		}
	})
}

func TestStepHasNoEffectAndIsLogged(t *testing.T) {
	forEachSkew(t, "abc", func(c *testCluster, skew time.Duration) {
		c.start("abc")
		time.Sleep(1500 * time.Millisecond)
		c.skew("a", skew)
		c.wantTrueTime("abc")
		c.skew("a", 0)
		c.wantTrueTime("abc")
		a, b := c.nodes["a"], c.nodes["b"]
		if a.logged("clock of this node differs") != 1 || b.logged("clock of another node differs") != 1 || a.logged("matches cluster time again") != 1 {
			c.t.Errorf("want one warning on each node and one recovery, got:\n%s\n%s", &a.log, &b.log)
		}
	})
}

func TestRestartsWhileOneClockIsWrong(t *testing.T) {
	forEachSkew(t, "abc", func(c *testCluster, skew time.Duration) {
		c.skew("a", skew)
		c.start("abc")
		time.Sleep(time.Second)
		c.stop("c")
		c.wantTrueTime("ab")
		for _, id := range []string{"a", "b"} { // only two clocks are left, and they disagree
			c.stop(id)
			c.start(id)
			time.Sleep(100 * time.Millisecond)
			c.wantTrueTime("ab")
		}
		c.stop("b")
		c.skew("a", -skew)
		c.wantTrueTime("a")
	})
}

func TestNothingExpiresBeforeAMajorityIsMeasured(t *testing.T) {
	forEachSkew(t, "abc", func(c *testCluster, skew time.Duration) {
		c.skew("a", skew)
		c.start("a")
		time.Sleep(time.Minute)
		if a := c.clock("a"); a.Settled() || a.Bounded() || a.Earliest().UnixMilli() != 0 {
			c.t.Fatalf("a lone node has settled (%v) or expires data up to %v", a.Settled(), a.Earliest())
		}
		c.start("b")
		time.Sleep(settleTimeout / 2)
		if c.clock("a").Settled() || c.clock("b").Settled() {
			c.t.Fatal("two disagreeing nodes did not wait for the third")
		}
		time.Sleep(settleTimeout)
		for _, id := range []string{"a", "b"} {
			if clock := c.clock(id); !clock.Settled() || clock.Synchronized() || c.nodes[id].logged("no majority") != 1 {
				c.t.Fatalf("%s: settled %v, synchronized %v, log:\n%s", id, clock.Settled(), clock.Synchronized(), &c.nodes[id].log)
			}
			c.wantOffset("Now on "+id, c.clock(id).Now(), max(skew, 0))
			c.wantOffset("Earliest on "+id, c.clock(id).Earliest(), min(skew, 0))
		}
		c.start("c")
		time.Sleep(2 * measureEvery)
		c.wantTrueTime("abc")
	})
}

func TestMajorityIsFollowed(t *testing.T) {
	for _, ids := range []string{"a", "ab", "abc"} {
		runCluster(t, ids, func(c *testCluster) {
			c.skew(ids, -time.Hour)
			c.start(ids)
			time.Sleep(time.Second)
			c.wantOffset("Now", c.clock("a").Now(), -time.Hour)
			c.skew(ids, 0)
			time.Sleep(2 * measureEvery)
			c.wantTrueTime(ids)
		})
	}
}

func TestSuspensionIsNoStep(t *testing.T) {
	runCluster(t, "a", func(c *testCluster) {
		c.start("a")
		time.Sleep(time.Second / 2)
		c.nodes["a"].asleep.Store(int64(time.Hour))
		c.wantOffset("Now right after the suspension", c.clock("a").Now(), time.Hour)
	})
}

func TestSlowAnswersAreNoOffset(t *testing.T) {
	runCluster(t, "abc", func(c *testCluster) {
		c.start("abc")
		time.Sleep(time.Second)
		c.nodes["b"].delay.Store(int64(askTimeout * 9 / 10))
		c.nodes["c"].delay.Store(int64(askTimeout * 9 / 10))
		c.wantTrueTime("abc")
		if offset, ok := c.clock("a").Offset("b"); !ok || offset != 0 {
			t.Errorf("offset of a slow peer is %v (%v), want 0", offset, ok)
		}
	})
}
