package raftstore

import (
	"iter"
	"sync/atomic"
	"time"
)

// perAppRetention names the feature in messages about the feature level.
const perAppRetention = "event retention per app"

// trimmer enforces the retention limits while this node is the leader.
type trimmer struct {
	store   *Store
	running atomic.Bool
	aging   atomic.Bool // backlogs may have expired events
}

// surplus returns a function that builds the command by which events should go now, or nil if none should. It runs after each batch
// of events, so all expensive work is in that function, which may still return nil. Some slack keeps the commands rare.
func (t *trimmer) surplus() func() []byte {
	t.store.fsm.mu.Lock()
	defer t.store.fsm.mu.Unlock()
	state := t.store.fsm.state
	u := state.logUsage()
	if state.backlogs.active || t.store.levels.InForce() >= Level5 {
		return t.perAppSurplus(u)
	}
	events := u.shared
	if upTo := t.excess(events, u.sharedBytes); upTo >= events.first {
		return func() []byte { return t.foldOrSpill(u, upTo) }
	}
	retention := uint64(t.store.config.Retention)
	least := events.first + retention/16
	if events.last < least+retention || state.hasCursorBelow(least) {
		return nil
	}
	upTo := state.cursors.slowest(events.last - retention)
	return func() []byte { return appendTrim(nil, upTo) }
}

// foldOrSpill handles a log that exceeds a limit while events are not retained per app yet. A spill raises the feature level, which rules
// out a rollback, so it is chosen only if a fold would make one app lose events because of another.
func (t *trimmer) foldOrSpill(u logUsage, upTo uint64) []byte {
	full := u.shared.last+1-u.shared.first > uint64(t.store.config.RetentionMax) || u.sharedBytes > t.store.config.RetentionMaxBytes
	t.store.fsm.mu.Lock()
	unfair := full && t.store.fsm.state.foldHurtsSmallerApp(upTo)
	t.store.fsm.mu.Unlock()
	if !unfair {
		return appendFold(nil, upTo)
	}
	if err := t.store.levels.Understood(perAppRetention, Level5); err != nil {
		t.store.stats.sharedFolds.Add(1)
		t.store.log.Warn("the event log is full, so all apps lose their oldest undelivered events until every node is upgraded", "up_to_seq", upTo, "err", err)
		return appendFold(nil, upTo)
	}
	return appendSpill(nil, min(upTo, u.shared.first+spillMax))
}

// perAppSurplus is surplus for a log with backlogs. The shared log is trimmed first, because that loses nothing that a cursor needs.
func (t *trimmer) perAppSurplus(u logUsage) func() []byte {
	limits, age := retentionLimits{t.store.config.Retention, t.store.config.RetentionMax, t.store.config.RetentionMaxBytes}, t.store.config.RetentionAge
	upTo := limits.spillTo(u)
	if age > 0 {
		upTo = max(upTo, olderThan(u.shared, t.store.config.Clock.Earliest(), age))
	}
	if upTo >= u.shared.first {
		return func() []byte {
			t.aging.Store(age > 0)
			return appendSpill(nil, min(upTo, u.shared.first+spillMax))
		}
	}
	budget, m := limits.backlogBudget(u)
	if m == nil && (u.waitingEvents == 0 || !t.aging.Load()) {
		return nil
	}
	return func() []byte {
		t.store.fsm.mu.Lock()
		waiting := t.store.fsm.state.backlogs.allWaiting()
		t.store.fsm.mu.Unlock()
		var evictions []appSeq
		if m != nil {
			evictions = evictLargest(waiting, budget, m)
		} else {
			evictions = evictExpired(waiting, t.store.config.Clock.Earliest(), age)
			t.aging.Store(len(evictions) > 0)
		}
		if len(evictions) == 0 {
			return nil
		}
		return appendEvict(nil, evictions)
	}
}

// excess is the seq of the last event that is not to be kept whatever cursors say, 0 for none.
func (t *trimmer) excess(v eventView, bytes int) (upTo uint64) {
	if kept, most := v.last+1-v.first, uint64(t.store.config.RetentionMax); kept > most {
		upTo = v.last - (most - most/16)
	}
	if most := t.store.config.RetentionMaxBytes; bytes > most {
		for i, c := range v.chunks[:len(v.chunks)-1] { // never the one that is being written
			if bytes <= most-most/16 {
				break
			}
			bytes -= c.bytes()
			upTo = max(upTo, (v.first/chunkEvents+uint64(i)+1)*chunkEvents-1)
		}
	}
	if age := t.store.config.RetentionAge; age > 0 {
		upTo = max(upTo, olderThan(v, t.store.config.Clock.Earliest(), age))
	}
	return min(upTo, v.last)
}

// ageSlack is the part of Config.RetentionAge by which the first event may be older, so that trims are rare.
const ageSlack = 16

// olderThan is the seq of the last of those events at the beginning that are older than age, 0 while the first is not by
// some more.
func olderThan(v eventView, now time.Time, age time.Duration) (upTo uint64) {
	return lastExpired(func(yield func(*rawEvent) bool) { v.walk(v.first, yield) }, now, age)
}

// lastExpired is olderThan for any events in order.
func lastExpired(events iter.Seq[*rawEvent], now time.Time, age time.Duration) (upTo uint64) {
	limit := now.Add(-age - age/ageSlack).UnixMilli()
	events(func(e *rawEvent) bool {
		if e.timeMs >= limit {
			return false
		}
		limit, upTo = now.Add(-age).UnixMilli(), e.seq
		return true
	})
	return upTo
}

// consider lets a leader put it in the log that old events go. The FSM looks neither at the configured retention,
// which may differ between nodes, nor at a clock.
func (t *trimmer) consider() {
	if !t.store.started.Load() || !t.store.IsLeader() || t.running.Load() || t.surplus() == nil || t.running.Swap(true) {
		return
	}
	if !t.store.future(t.run) {
		t.running.Store(false)
	}
}

// run trims until nothing is left to do, since events may come in the meantime.
func (t *trimmer) run() {
	defer t.running.Store(false)
	for {
		build := t.surplus()
		if build == nil {
			return
		}
		cmd := build()
		if cmd == nil {
			return
		}
		if _, err := t.store.applyFuture(cmd); err != nil || t.store.cut.Load() {
			t.store.log.Debug("events not trimmed", "error", err) // the next event tries again
			return
		}
	}
}
