package raftstore

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestTablesAnyNodeWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer c.close()
		ctx := context.Background()
		leader, _ := c.leader()
		var version uint64
		for id, s := range c.stores {
			v, err := s.Tables().Put(ctx, Put{Table: "t", Key: id, Value: []byte("of " + id)})
			if err != nil {
				t.Fatalf("put on %s: %v", id, err)
			}
			if r, ok := s.Tables().Row("t", id); !ok || string(r.Value) != "of "+id || r.Version != v {
				t.Errorf("%s does not read what it wrote: %+v, %v", id, r, ok)
			}
			version = max(version, v)
		}
		for id, s := range c.stores {
			if err := s.Tables().Wait(ctx, "t", version); err != nil {
				t.Fatal(err)
			}
			if rows, v := s.Tables().Rows("t"); len(rows) != 3 || v != version || rows[0].Key != "n0" {
				t.Errorf("%s has %v at %d", id, rows, v)
			}
			select {
			case <-s.Tables().Changed():
			default:
				t.Errorf("%s was not told of a change", id)
			}
			_, err := s.Tables().Put(ctx, Put{Table: "t", Key: "n0", Value: []byte("again"), IfAbsent: true})
			if !errors.Is(err, ErrExists) {
				t.Errorf("%s: second put: %v", id, err)
			}
		}

		// The answer to a write gets lost, so it is sent again; then the leader dies in the middle of one.
		var lost atomic.Bool
		c.net.setOnForward(func(_ string, answered bool) error {
			if answered && !lost.Swap(true) {
				return errors.New("answer lost")
			}
			return nil
		})
		var follower *Store
		for id, s := range c.stores {
			if id != leader {
				follower = s
			}
		}
		once := Put{NoWait: true, Table: "nonces", Key: "nonce", Value: []byte("mine"), IfAbsent: true, ExpireMs: time.Now().Add(time.Minute).UnixMilli()}
		if _, err := follower.Tables().Put(ctx, once); err != nil || !lost.Load() {
			t.Errorf("put whose answer was lost: %v, lost %v", err, lost.Load())
		}
		c.kill(leader)
		if _, err := follower.Tables().Delete(ctx, "t", "n0"); err != nil {
			t.Errorf("delete while there is no leader: %v", err)
		}
		once.Value = []byte("another's")
		if _, err := follower.Tables().Put(ctx, once); !errors.Is(err, ErrExists) {
			t.Errorf("a nonce comes twice: %v", err)
		}
		time.Sleep(2 * time.Minute)
		if _, ok := follower.Tables().Row("nonces", "nonce"); ok {
			t.Error("an expired row is read")
		}
		c.open(leader)
		s := c.stores[leader]
		if err := s.Tables().Wait(ctx, "t", 4); err != nil {
			t.Fatal(err)
		}
		if _, ok := s.Tables().Row("t", "n0"); ok {
			t.Error("the node that was down has not heard of the delete")
		}
	})
}

// Writes that fail together spread out, and ask less and less often.
func TestTablePause(t *testing.T) {
	for try, want := range []time.Duration{20, 40, 80, 160, 320, 320, 320} {
		seen := map[time.Duration]bool{}
		for range 100 {
			d := tablePause(try)
			if d < want*time.Millisecond*3/4 || d > want*time.Millisecond*5/4 {
				t.Errorf("try %d: %v, want %dms or a quarter less or more", try, d, want)
			}
			seen[d] = true
		}
		if len(seen) < 50 {
			t.Errorf("try %d: %d different pauses of 100", try, len(seen))
		}
	}
	if d := tablePause(1 << 40); d > tableRetryMax*5/4 {
		t.Errorf("after very many: %v", d)
	}
}
