package raftstore

import (
	"context"

	"innkeeper/channel/event"
	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/fsm"
)

// Timelines returns the timelines of the event log, as far as this node has applied it.
func (e *Events) Timelines() event.Timelines { return locked(e.store, (*fsm.State).Timelines) }

// ensureTimeline precedes every command. If no earlier leader has admitted this boot, all nodes may have started from old copies of their
// disks, so it first begins a timeline. It never raises the feature level, and returns the errors of Raft.
func (e *Events) ensureTimeline(ctx context.Context) error {
	s := e.store
	return e.timeline.Do(func() error {
		if s.config.Boot == "" || s.levels.isMember() {
			return nil
		}
		err := s.raft.Barrier(s.config.ApplyTimeout).Error() // the view may still lack the level and the members
		cmd := fsm.EncodeTimeline(disk.NewClusterID()[:fsm.TimelineLength], s.config.Clock.Now().UnixMilli())
		if err == nil && len(s.View().Members) > 0 && s.levels.allows(cmd) { // an old data directory may not have recorded LevelOldest yet
			_, err = s.priority.apply(ctx, s.raft, cmd, s.config.ApplyTimeout)
		}
		return err
	})
}
