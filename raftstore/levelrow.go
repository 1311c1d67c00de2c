package raftstore

import (
	"context"

	"innkeeper/raftstore/internal/fsm"
)

// This file keeps the row of the feature level from falling. The state machine cannot refuse a lower value, because nodes of earlier releases
// would apply it and diverge. Every write is therefore a compare-and-swap, and both its proposer and the leader check the value that it replaces.

// recorded returns the level in this node's copy of the row, and the row's version.
func (l *Levels) recorded() (level int, version uint64) {
	row, _ := l.store.tables.Row(fsm.TableVersions, fsm.KeyLevel)
	return fsm.DecodeLevelRow(row.Value).Level, row.Version
}

// record makes one attempt to raise the row to a level, and reports whether this node has changed it.
func (l *Levels) record(ctx context.Context, to fsm.LevelRow) (changed bool, err error) {
	level, version := l.recorded()
	if level >= to.Level {
		return false, nil
	}
	change := &fsm.TableChange{Put: Put{Table: fsm.TableVersions, Key: fsm.KeyLevel, Value: to.Encode()}, Was: &version}
	result, err := l.store.tables.write(ctx, change)
	// Several nodes may try concurrently, and only one changes the row. If an answer was lost, this node may have been that one.
	level, _ = l.recorded()
	return result.Version != 0 && !result.Exists || result.uncertain && level >= to.Level, err
}

// permits reports whether the leader may commit a change of any table. Nodes of 0.6 and earlier can propose a lower level. It also repeats the
// check of Require, because the leader's list of members is authoritative.
func (l *Levels) permits(ctx context.Context, c *fsm.TableChange) (bool, error) {
	if c.Table != fsm.TableVersions || c.Key != fsm.KeyLevel {
		return true, nil
	}
	if c.Was == nil || c.Remove || c.ExpireMs != 0 {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, l.store.config.ApplyTimeout)
	defer cancel()
	err := l.store.tables.Wait(ctx, c.Table, *c.Was) // a new leader may have applied less than the proposer
	if err != nil {
		return false, err
	}
	proposed := fsm.DecodeLevelRow(c.Value).Level
	if current, _ := l.recorded(); proposed <= current {
		return false, nil
	}
	err = l.assess(proposed)
	return err == nil, err
}

// restore raises a row that an earlier release has lowered to the highest level that this node has seen, in the log or on its disk.
func (l *Levels) restore(ctx context.Context, highest fsm.LevelRow) error {
	for {
		level, _ := l.recorded()
		if level >= highest.Level || !l.isMember() { // until it is a member, a node may only be behind
			return nil
		}
		if err := l.assess(highest.Level); err != nil {
			return err
		}
		changed, err := l.record(ctx, highest)
		if changed {
			l.store.log.Warn("feature level restored after it had fallen", "from", level, "feature_level", highest.Level)
		}
		if err != nil {
			return err
		}
	}
}
