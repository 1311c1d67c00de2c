package fsm

import (
	"slices"

	"innkeeper/channel/event"
	"innkeeper/cluster/ring"
)

// StartNewCluster turns the state into the beginning of another cluster, after a restore or a recovery. Events keep their IDs, and
// partitions lose their owners. The members are node and others.
func (s *State) StartNewCluster(clusterID, node string, others []Member, nowMs int64) {
	restore := event.Restore{Timeline: firstTimeline(clusterID), Seq: s.events.shared.last, TimeMs: max(nowMs, s.tables.nowMs)}
	s.AddRows([]Put{{Table: event.RestoreTable, Key: event.RestoreKey, Value: restore.Encode()}})
	if s.timelines != nil { // otherwise the state stays readable below level 7
		s.beginTimeline(restore.Timeline)
	}
	s.former = append(slices.Clone(s.former), formerCluster{s.clusterID, s.events.shared.last})
	s.clusterID = clusterID
	// The node is recorded as dead, so that its first boot counts as a start after an outage of the whole cluster.
	s.members = changeMembers([]Member{{Node: node, Boot: "restored", State: Dead}}, others, nil)
	s.slots = slices.Clone(s.slots)
	for i, slot := range s.slots {
		s.slots[i] = ring.Slot{Epoch: slot.Epoch}
	}
	s.version++
	s.workers.Reincarnate(nowMs)
}

// AddRows writes rows without a command. It is only for a state that no log has been built on yet.
func (s *State) AddRows(rows []Put) {
	for _, p := range rows {
		s.tables.change(&TableChange{Put: p, NowMs: s.tables.nowMs})
	}
}
