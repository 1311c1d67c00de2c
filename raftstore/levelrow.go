package raftstore

import (
	"context"

	"innkeeper/raftstore/internal/fsm"
)

// This file keeps the row of the feature level from falling. The state machine cannot refuse a lower value, because nodes of earlier releases
// would apply it and diverge. Every write is therefore a compare-and-swap, and both its proposer and the leader check the value that it replaces.

// row returns the level in this node's copy of the row, and the row's version.
func (l *Levels) row() (level int, version uint64) {
	row, _ := l.store.tables.Row(fsm.TableVersions, fsm.KeyLevel)
	return fsm.DecodeLevelRow(row.Value).Level, row.Version
}

// levelChange replaces one version of the row.
func levelChange(to fsm.LevelRow, version uint64) *fsm.TableChange {
	return &fsm.TableChange{Put: Put{Table: fsm.TableVersions, Key: fsm.KeyLevel, Value: to.Encode()}, Was: &version}
}

// record makes one attempt to raise the row to a level, and reports whether this node has changed it.
func (l *Levels) record(ctx context.Context, to fsm.LevelRow) (changed bool, err error) {
	level, version := l.row()
	if level >= to.Level {
		return false, nil
	}
	result, err := l.store.tables.write(ctx, levelChange(to, version))
	// Several nodes may try concurrently, and only one changes the row. If an answer was lost, this node may have been that one.
	level, _ = l.row()
	return result.Version != 0 && !result.Exists || result.uncertain && level >= to.Level, err
}

// permits reports whether the leader may commit a change of any table. It refuses a lower level, and repeats the check of Require,
// because the leader's list of members is authoritative.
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
	if current, _ := l.row(); proposed <= current {
		return false, nil
	}
	if l.store.View().ClusterID == "" {
		return false, ErrNoCluster
	}
	if Level(proposed) <= LevelOldest { // the quorum of this leader supports it, and an absent member must not block the start
		return true, nil
	}
	err = l.assess(proposed)
	return err == nil, err
}
