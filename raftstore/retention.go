package raftstore

import (
	"sync/atomic"
	"time"

	"innkeeper/cluster/protocol"
	"innkeeper/raftstore/internal/fsm"
)

// announceWait is how long the log may exceed its limits while restarted nodes have not announced their feature level.
const announceWait = 30 * time.Second

// trimmer enforces the retention limits while this node is the leader.
type trimmer struct {
	store   *Store
	running atomic.Bool
	aging   atomic.Bool // backlogs may have expired events
	// postponed is when a fold began to wait for announcements, or zero. It is owned by run.
	postponed time.Time
}

// plan decides how events should be removed now.
func (t *trimmer) plan() fsm.Trim {
	c := &t.store.config
	limits := fsm.Limits{Events: c.Retention, MaxEvents: c.RetentionMax, MaxBytes: c.RetentionMaxBytes}
	var nowMs int64
	if c.RetentionAge > 0 {
		limits.AgeMs, nowMs = max(c.RetentionAge.Milliseconds(), 1), c.Clock.Earliest().UnixMilli()
	}
	return locked(t.store, func(s *fsm.State) fsm.Trim {
		return s.Events().PlanTrim(limits, nowMs, t.store.levels.Active(protocol.PerAppRetention), t.aging.Load())
	})
}

// command returns the command for a plan, or nil if there is nothing to remove.
func (t *trimmer) command(plan fsm.Trim) []byte {
	var backlogs fsm.Backlogs
	switch plan.Action {
	case fsm.TrimFold:
		plan = t.foldOrSpill(plan)
	case fsm.TrimSpill:
		t.aging.Store(t.store.config.RetentionAge > 0)
	case fsm.TrimEvict, fsm.TrimExpire:
		backlogs = locked(t.store, func(s *fsm.State) fsm.Backlogs { return s.Events().Backlogs() })
	}
	cmd := plan.Command(backlogs)
	if plan.Action == fsm.TrimExpire {
		t.aging.Store(cmd != nil)
	}
	return cmd
}

// foldOrSpill handles a log that exceeds a limit while events are not retained per app yet. A spill raises the feature level, which rules
// out a rollback, so it is chosen only if a fold would make one app lose events because of another.
func (t *trimmer) foldOrSpill(fold fsm.Trim) fsm.Trim {
	unfair := locked(t.store, func(s *fsm.State) bool { return s.Events().Unfair(fold) })
	if !unfair {
		return fold
	}
	if err := t.store.levels.Check(protocol.PerAppRetention).Err(); err != nil {
		if t.awaitsAnnouncement() {
			return fsm.Trim{} // the next event tries again
		}
		t.store.stats.sharedFolds.Add(1)
		t.store.log.Warn("the event log is full, so all apps lose their oldest undelivered events until every node is upgraded", "up_to_seq", fold.UpTo, "err", err)
		return fold
	}
	return fold.AsSpill()
}

// awaitsAnnouncement reports whether the nodes that prevent a spill are new, and have not announced their level yet. They may
// never do so, so the wait is bounded.
func (t *trimmer) awaitsAnnouncement() bool {
	if !t.store.levels.Check(protocol.PerAppRetention).Pending() {
		t.postponed = time.Time{}
		return false
	}
	if t.postponed.IsZero() {
		t.postponed = time.Now()
	}
	return time.Since(t.postponed) < announceWait
}

// consider starts run if this node is the leader and a limit is exceeded.
func (t *trimmer) consider() {
	if !t.store.started.Load() || !t.store.IsLeader() || t.running.Load() || t.plan().Action == fsm.TrimNone || t.running.Swap(true) {
		return
	}
	if !t.store.future(t.run) {
		t.running.Store(false)
	}
}

// run commits trims until no limit is exceeded, because more events may arrive meanwhile.
func (t *trimmer) run() {
	defer t.running.Store(false)
	for {
		cmd := t.command(t.plan())
		if cmd == nil {
			return
		}
		if _, err := t.store.applyFuture(cmd); err != nil || t.store.cut.Load() {
			t.store.log.Debug("events not trimmed", "error", err) // the next event tries again
			return
		}
	}
}
