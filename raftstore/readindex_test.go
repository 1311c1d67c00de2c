package raftstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/event"
)

// TestReadIndexSeesWhatWasCommitted reads from every node what was committed a moment before.
func TestReadIndexSeesWhatWasCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer c.close()
		leader, s := c.leader()
		c.own(func(uint32) string { return leader })
		for i := range 20 {
			var p proposals
			p.propose(s, event.Occupied, fmt.Sprint("chan", i))
			p.wait(t)
			want := uint64(i + 1) // done means applied on the leader
			for id, other := range c.stores {
				if err := other.ReadIndex(t.Context()); err != nil {
					t.Fatalf("%s: %v", id, err)
				}
				if got := other.View().LastSeq; got < want {
					t.Fatalf("%s has read up to %d, want %d", id, got, want)
				}
			}
		}
	})
}

// TestReadIndexOfACutLeaderWaits cuts the leader off: it must not answer from what it has, while the others must, with
// what was committed without it.
func TestReadIndexOfACutLeaderWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer c.close()
		old, s := c.leader()
		c.own(func(uint32) string { return old })
		c.net.isolate(old, true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.ReadIndex(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("cut off, got %v", err)
		}
		for id, other := range c.stores {
			if id == old {
				continue
			}
			if err := other.ReadIndex(t.Context()); err != nil {
				t.Fatalf("%s: %v", id, err)
			}
		}
		c.net.isolate(old, false)
		if err := s.ReadIndex(t.Context()); err != nil {
			t.Fatalf("healed: %v", err)
		}
	})
}

// TestReadIndexIsShared has many readers ask at once: the log gets a few entries, not one for each.
// slowForward takes a while, as a network does: long enough for everybody who asks at this moment to be there.
type slowForward struct{ Forwarder }

func (f slowForward) Forward(ctx context.Context, leader string, payload []byte) ([]byte, error) {
	time.Sleep(10 * time.Millisecond)
	return f.Forwarder.Forward(ctx, leader, payload)
}

func TestReadIndexIsShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, func(config *Config) { config.Forward = slowForward{config.Forward} })
		defer c.close()
		leader, s := c.leader()
		before := s.Stats().LastIndex
		var wg sync.WaitGroup
		for id, other := range c.stores {
			if id == leader {
				continue
			}
			for range 100 {
				wg.Go(func() {
					if err := other.ReadIndex(t.Context()); err != nil {
						t.Error(err)
					}
				})
			}
		}
		wg.Wait()
		if n := s.Stats().LastIndex - before; n > 10 {
			t.Errorf("200 reads wrote %d entries", n)
		}
	})
}

func TestReadIndexAfterClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1, nil)
		_, s := c.leader()
		c.close()
		if err := s.ReadIndex(t.Context()); !errors.Is(err, ErrClosed) {
			t.Errorf("got %v, want ErrClosed", err)
		}
	})
}

func TestReadIndexCoversTableRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer c.close()
		_, leader := c.leader()
		for id, s := range c.stores {
			if _, err := leader.Tables().Put(t.Context(), Put{Table: "t", Key: id}); err != nil {
				t.Fatal(err)
			}
			if err := s.ReadIndex(t.Context()); err != nil {
				t.Fatal(err)
			}
			if _, ok := s.Tables().Row("t", id); !ok {
				t.Errorf("%s lacks a committed row", id)
			}
		}
	})
}

func TestCatchUpCostsAnEntryOnlyInAnEmptyTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer c.close()
		entriesOfCatchUp := func(s *Store) uint64 {
			synctest.Wait()
			before := s.Stats().LastIndex
			if err := s.Workers().CatchUp(t.Context()); err != nil {
				t.Fatal(err)
			}
			return s.Stats().LastIndex - before
		}
		old, s := c.leader()
		c.put(s, "first")
		c.everyoneHas("first")
		for id, other := range c.stores {
			if got := other.Membership().CaughtUp(); got != (id == old) {
				t.Errorf("%s reports CaughtUp = %v, and the leader is %s", id, got, old)
			}
		}

		c.kill(old)
		_, s = c.leader()
		if n := entriesOfCatchUp(s); n != 1 {
			t.Errorf("a leader that has applied only entries of its predecessor wrote %d entries, want 1", n)
		}
		c.put(s, "second")
		if n := entriesOfCatchUp(s); n != 0 {
			t.Errorf("a leader that has applied an entry of its own wrote %d entries, want 0", n)
		}
	})
}
