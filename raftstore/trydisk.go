package raftstore

import (
	"innkeeper/actor/std/sleep"
	"innkeeper/actor/std/tick"
)

// triesPerTimeout is how often, per Config.DiskTimeout, a leader looks whether it has to try its disk.
const triesPerTimeout = 5

// tryDisk has a leader write to its own disk while an entry stays uncommitted, until the store stops. Where all nodes share storage that
// stalls, the followers' disks hang with that entry, and the leader, which has stored it, may have nothing else to write. The write begins
// 2/5 of the timeout after the entry was stored at the latest, so its watchdog stops the leader before the followers stop: see
// followerPatience in package disk.
func (s *Store) tryDisk() {
	ticker := tick.Every(s.config.DiskTimeout / triesPerTimeout)
	for last := uint64(0); ; last = s.raft.LastIndex() {
		if !sleep.Until(s.ctx, ticker.Next()) {
			return
		}
		if s.IsLeader() && s.raft.CommitIndex() < last {
			_ = s.disk.Probe() // a failure stops the node
		}
	}
}
