package raftstore

import "innkeeper/raftstore/internal/fsm"

// View is the newest view of members and table.
func (s *Store) View() *View { return s.machine.view.Load() }

// Changed is sent to (capacity 1, never waiting) when members, table or cluster id changed. One reader.
func (s *Store) Changed() <-chan struct{} { return s.changed }

// Stats are figures of this store.
func (s *Store) Stats() Stats {
	st := Stats{
		LastIndex: s.raft.LastIndex(), AppliedIndex: s.raft.AppliedIndex(), Term: s.raft.CurrentTerm(),
		Entries: s.stats.entries.Load(), EntryBytes: s.stats.bytes.Load(),
		Commits: s.stats.commits.read(), Fsyncs: s.disk.Fsyncs(), Snapshots: s.disk.Snapshots(),
		Proposed: s.stats.proposed.Load(), Refused: s.stats.refused.Load(), Retries: s.stats.retries.Load(),
		Pending:       int(s.stats.pending.Load()),
		StaleDetected: s.witness.Losses(), DamageDiscarded: s.stats.discarded.Load(),
	}
	size := locked(s, (*fsm.State).Stats)
	st.Occupied, st.Open, st.ChannelMembers, st.OccupiedBytes = size.Occupied, size.Open, size.ChannelMembers, size.SetBytes
	st.FirstEvent, st.LastEvent, st.EventBytes = size.FirstEvent, size.LastEvent, size.EventBytes
	st.Folded, st.FoldedBytes, st.Misplaced, st.Repetitive = size.Folded, size.FoldedBytes, size.Misplaced, size.Repetitive
	return st
}
