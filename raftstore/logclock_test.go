package raftstore

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/raftstore/internal/fsm"
)

// TestStamps has a leader whose clock is off from the log's.
func TestStamps(t *testing.T) {
	const hours = 2 * time.Hour
	began := time.Now()
	for _, tc := range []struct {
		name  string
		log   time.Duration // where the log's clock was at the beginning, by this node's
		after time.Duration // when the second stamp is made; the first one is made at the beginning
		want  time.Duration // where that is, by this node's clock
		ahead time.Duration
	}{
		{"right", 0, time.Hour, 0, 0},
		{"a little ahead", -clockLeap, time.Second, 0, 0},
		{"far ahead", -hours, time.Minute, -hours, 0},
		{"far ahead for long", -hours, clockDoubt, 0, 0},
		{"behind", hours, time.Minute, 0, hours - time.Minute},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var c logClock
			c.saw(began.Add(tc.log).UnixMilli(), began)
			c.stamp(began.UnixMilli(), began, slog.New(slog.DiscardHandler))
			now := began.Add(tc.after)
			ms, ahead := c.stamp(now.UnixMilli(), now, slog.New(slog.DiscardHandler))
			if want := now.Add(tc.want).UnixMilli(); ms != want || ahead != tc.ahead.Milliseconds() {
				t.Errorf("stamped %d, %d ahead; want %d, %d ahead", ms, ahead, want, tc.ahead.Milliseconds())
			}
		})
	}
	var c logClock
	if ms, ahead := c.stamp(began.UnixMilli(), began, nil); ms != began.UnixMilli() || ahead != 0 {
		t.Errorf("without a time in the log: stamped %d, %d ahead", ms, ahead)
	}
}

// TestClockInDoubt: other nodes decide whether a leader's clock is wrong or the log's is behind.
func TestClockInDoubt(t *testing.T) {
	const behind = 2 * time.Hour
	began := time.Now()
	for _, tc := range []struct {
		name    string
		witness time.Duration // another node's clock, by this one's; 1: it tells none
		want    time.Duration // the stamp after clockDoubt, by this node's clock
		soon    time.Duration // and right after the witness
	}{
		{"nobody tells", 1, 0, -behind},
		{"another agrees with the log", -behind, -behind, -behind},
		{"another agrees with this node", time.Second, 0, 0},
		{"another is ahead of both", behind, 0, -behind},
		{"another is behind both", -2 * behind, 0, -behind},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for after, want := range map[time.Duration]time.Duration{2 * time.Second: tc.soon, clockDoubt: tc.want} {
				var c logClock
				c.saw(began.Add(-behind).UnixMilli(), began)
				c.stamp(began.UnixMilli(), began, slog.New(slog.DiscardHandler))
				if now := began.Add(time.Second); tc.witness == 1 {
					c.witness(0, now)
				} else {
					c.witness(now.Add(tc.witness).UnixMilli(), now)
				}
				now := began.Add(after)
				if ms, _ := c.stamp(now.UnixMilli(), now, slog.New(slog.DiscardHandler)); ms != now.Add(want).UnixMilli() {
					t.Errorf("after %v: stamped %v by this node's clock, want %v", after, time.Duration(ms-now.UnixMilli())*time.Millisecond, want)
				}
			}
		})
	}
}

// TestDoubtEndsWithLeadership: a node whose clock is wrong leads again, long after it first did. It must not follow its clock at once.
func TestDoubtEndsWithLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer c.close()
		ctx := context.Background()
		id, s := c.leader()
		_, err := s.Tables().Put(ctx, Put{Table: "t", Key: "any"})
		must(t, err)
		const ahead = 2 * time.Hour
		wrong := func() time.Duration { // by how much a stamp that the wrong clock would make is ahead
			now := time.Now()
			s.tables.clock.mu.Lock()
			if !s.tables.clock.at.After(now) {
				s.tables.clock.at = s.tables.clock.at.Add(ahead) // what this node noted is ahead as well
			}
			s.tables.clock.mu.Unlock()
			ms, _ := s.tables.clock.stamp(now.Add(ahead).UnixMilli(), now.Add(ahead), slog.New(slog.DiscardHandler))
			return time.UnixMilli(ms).Sub(now)
		}
		if d := wrong(); d > clockLeap {
			t.Fatalf("the first stamp is %v ahead", d)
		}
		var other string
		for node := range c.stores {
			if node != id {
				other = node
			}
		}
		must(t, s.Membership().TransferTo(ctx, other))
		time.Sleep(2 * clockDoubt)
		if d := wrong(); d > clockLeap {
			t.Errorf("the first stamp of the next leadership is %v ahead", d)
		}
	})
}

// TestRowsLastThoughTheLogIsAhead: a leader of the first release stamped a change with a clock that was ahead.
func TestRowsLastThoughTheLogIsAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer c.close()
		ctx := context.Background()
		id, leader := c.leader()
		fast := fsm.TableChange{Put: Put{Table: "t", Key: "any"}, NowMs: time.Now().Add(3 * time.Minute).UnixMilli()}
		_, err := leader.apply(ctx, fsm.EncodeTableChange(fast))
		must(t, err)

		expire := time.Now().Add(time.Minute).UnixMilli()
		has := func(key string) {
			t.Helper()
			_, err := leader.Tables().Put(ctx, Put{Table: "t", Key: key, Value: []byte("first"), IfAbsent: true, ExpireMs: expire})
			must(t, err)
			for node, s := range c.stores {
				must(t, s.Tables().Wait(ctx, "t", leader.Tables().Version("t")))
				if _, there := s.Tables().Row("t", key); !there {
					t.Errorf("%s has no row %q, which lasts for a minute", node, key)
				}
				_, err := s.Tables().Put(ctx, Put{Table: "t", Key: key, Value: []byte("second"), IfAbsent: true, ExpireMs: expire})
				if !errors.Is(err, ErrExists) {
					t.Errorf("%s: a second row %q: %v", node, key, err)
				}
			}
		}
		has("under the leader that saw it")
		leader.tables.clock.mu.Lock()
		leader.tables.clock.ms = 0 // as if it led already before it applied what others committed
		leader.tables.clock.mu.Unlock()
		has("under a leader that has to learn it")
		c.kill(id)
		_, leader = c.leader()
		has("under the next leader")

		time.Sleep(5 * time.Minute)
		_, err = leader.Tables().Put(ctx, Put{Table: "t", Key: "any"})
		must(t, err)
		if rows, _ := leader.Tables().Rows("t"); len(rows) != 1 {
			t.Errorf("%d rows are left after their time, want the one without", len(rows))
		}
	})
}

// TestNoticesKeepRows: a leader whose clock is ahead notes that a limit is reached.
func TestNoticesKeepRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := stoppedCluster(t, LevelOldest, nil) // recording the level would set the log's clock
		defer c.close()
		ctx := context.Background()
		c.open("n0")
		c.open("n1")
		_, s := c.leader()
		right := time.Now().Add(-2 * time.Hour) // what time it really is
		row := fsm.TableChange{Put: Put{Table: "t", Key: "revoked", ExpireMs: right.Add(time.Hour).UnixMilli()}, NowMs: right.UnixMilli()}
		_, err := s.apply(ctx, fsm.EncodeTableChange(row))
		must(t, err)
		must(t, s.Events().Notify(ctx, Notice{Table: "limits", Key: "any", Level: 1}))
		if ahead := time.UnixMilli(s.tables.clockMs()).Sub(right); ahead > clockLeap {
			t.Errorf("the log's clock is %v ahead: rows expire that much too early", ahead)
		}
	})
}
