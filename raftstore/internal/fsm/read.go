package fsm

import (
	"innkeeper/cluster/ring"
	"innkeeper/raftstore/workers"
)

// Index returns the Raft index of the last entry applied.
func (s *State) Index() uint64 { return s.index }

// Cluster is an immutable view of the members and the placement. Its slices are shared, and must not be modified.
type Cluster struct {
	ID       string   // empty until the cluster is initialized
	Members  []Member // sorted by node ID
	Table    ring.Table
	ColdMs   int64 // Unix time of the last start of the whole cluster, or 0
	Restored bool  // the log continues that of another cluster
}

// Cluster returns the members and the placement.
func (s *State) Cluster() Cluster {
	return Cluster{
		ID: s.clusterID, Members: s.members, ColdMs: s.coldMs, Restored: len(s.former) > 0,
		Table: ring.Table{Version: s.version, Slots: s.slots, Began: s.began, Before: s.before},
	}
}

// LastRecord returns the number of the last record applied in the current epoch of a partition.
func (s *State) LastRecord(part uint32) uint64 {
	if int(part) < len(s.lastRecord) {
		return s.lastRecord[part]
	}
	return 0
}

// Sets returns the occupied channels and the other sets that transitions change.
func (s *State) Sets() *Sets { return &s.sets }

// Events returns the event log.
func (s *State) Events() *EventLog { return &s.events }

// Tables returns the replicated tables.
func (s *State) Tables() *Tables { return &s.tables }

// Workers returns the worker groups. The caller must not change them.
func (s *State) Workers() *workers.State { return &s.workers }

// CheckFence returns the validity of a fencing token for the owner of a channel. It returns Unknown unless the state has the owner's epoch.
// Successive owners therefore use successive parts of the log, and never accept a lower token after a higher one.
func (s *State) CheckFence(app, name string, epoch, token uint64) workers.Validity {
	if !s.hasEpoch(app, name, epoch) {
		return workers.Unknown
	}
	validity := s.workers.CheckFor(app, token)
	if validity == workers.Ended && s.workers.IsCheck(app, name, token) {
		return workers.Valid
	}
	return validity
}

// Awake is [workers.State.Awake] for the owner of a channel. As in CheckFence, a new owner never uses an older state than its predecessor.
func (s *State) Awake(app, group, name string, epoch uint64) bool {
	return s.hasEpoch(app, name, epoch) && s.workers.Awake(app, group, name)
}

func (s *State) hasEpoch(app, name string, epoch uint64) bool {
	return len(s.slots) > 0 && s.slots[ring.Partition(ring.Hash(app, name), len(s.slots))].Epoch == epoch
}

// Stats describes the size of a State.
type Stats struct {
	Occupied, Open, ChannelMembers int    // entries of the sets
	SetBytes                       int    // memory of all sets and their indexes
	FirstEvent, LastEvent          uint64 // of the shared log, which is empty if FirstEvent > LastEvent
	EventBytes                     int    // memory of the shared log
	Folded, FoldedBytes            int    // events that cursors need after they have left the shared log, and their memory
	Misplaced, Repetitive          uint64 // transitions that were dropped
}

// Stats returns the size of the state.
func (s *State) Stats() Stats {
	l := &s.events
	st := Stats{
		Occupied: s.sets.occupied.count, Open: s.sets.open.count, ChannelMembers: s.sets.users.count,
		FirstEvent: l.shared.first, LastEvent: l.shared.last, EventBytes: l.shared.bytes(),
		Folded: l.fold.count, FoldedBytes: l.fold.bytes(), Misplaced: s.misplaced, Repetitive: s.repetitive,
	}
	for _, b := range l.backlogs.byApp {
		st.Folded += b.folded.count + b.waiting.count
		st.FoldedBytes += b.folded.bytes() + b.waiting.bytes()
	}
	for _, set := range s.sets.all() {
		st.SetBytes += set.bytes()
	}
	return st
}

// TableRows returns all rows of a table.
func (s *State) TableRows(table string) []Row { return s.Tables().View(table).Rows() }
