package votes

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"

	"innkeeper/raftstore/internal/disk"
)

// ResendFilter handles requests that overlap a follower's snapshot, which hashicorp/raft 1.8.0 gets wrong. They occur because a leader
// repeats a request whose answer it did not get, and because a request that it gave up on may still arrive after later ones.
type ResendFilter struct {
	Disk     disk.Session
	Cache    raft.LogStore // the log as Raft sees it
	Progress func() (p Progress, running bool)
}

// Progress is Raft's view of its own state.
type Progress struct {
	Term, Applied uint64
	Last          uint64 // the end of the log or of the snapshot, whichever is later
}

var errNotReadyForSnapshot = errors.New("this node cannot take the snapshot now")

// answerOldSnapshot answers a request whose snapshot ends before the last applied entry, and reports whether it did. Raft would install
// it, and then panic on the compacted entries that it has to apply again. Raft must be idle.
func (f ResendFilter) answerOldSnapshot(rpc raft.RPC, r *raft.InstallSnapshotRequest) bool {
	p, running := f.Progress()
	if running && (r.Term < p.Term || r.LastLogIndex >= p.Applied || r.LastLogIndex > p.Last) {
		return false
	}
	same, known := f.sameHistory(disk.Position{Term: r.LastLogTerm, Index: r.LastLogIndex})
	if running && known && !same {
		return false // the leader was elected by nodes with stale state, and its snapshot has to replace this node's
	}
	_, err := io.Copy(io.Discard, rpc.Reader)  // the next request follows on the same connection
	if !running || !known || r.Term > p.Term { // only Raft may accept a new term, which the next heartbeat brings
		err = errNotReadyForSnapshot
	}
	rpc.Respond(&raft.InstallSnapshotResponse{Term: p.Term, Success: err == nil}, err)
	return true
}

// sameHistory compares a position of the leader's log with what this node has applied.
func (f ResendFilter) sameHistory(entry disk.Position) (same, known bool) {
	var stored raft.Log
	err := f.Disk.GetLog(entry.Index, &stored) // first, because a new snapshot may compact it
	if snapshot := f.newestSnapshot(); snapshot.Index >= entry.Index {
		return snapshot.Term >= entry.Term, true
	}
	return stored.Term == entry.Term, err == nil
}

// newestSnapshot returns the zero position if there is none, or if the snapshots cannot be listed.
func (f ResendFilter) newestSnapshot() disk.Position {
	snapshots, err := f.Disk.List()
	if err != nil || len(snapshots) == 0 {
		return disk.Position{}
	}
	return disk.Position{Term: snapshots[0].Term, Index: snapshots[0].Index}
}

// rejectOldEntries rejects entries that begin inside a snapshot which is ahead of the log, and reports whether it did. Raft would append
// them to the outdated log, and take an old configuration among them for the current one.
func (f ResendFilter) rejectOldEntries(rpc raft.RPC, r *raft.AppendEntriesRequest) bool {
	p, _ := f.Progress()
	if len(r.Entries) == 0 || r.PrevLogEntry >= p.Last {
		return false
	}
	if stored, err := f.Disk.LastIndex(); err != nil || stored >= p.Last {
		return false
	}
	rpc.Respond(&raft.AppendEntriesResponse{Term: p.Term, LastLog: p.Last}, nil)
	return true
}

// skipCompacted makes a request begin where the log does, if it begins earlier and includes the first entry. Raft rejects a request whose
// previous entry is only in a snapshot, and the leader would then resend that snapshot until it has a newer one.
func (f ResendFilter) skipCompacted(r *raft.AppendEntriesRequest) {
	first, err := f.Disk.FirstIndex()
	last := r.PrevLogEntry + uint64(len(r.Entries))
	if err != nil || r.PrevLogEntry == 0 || first <= r.PrevLogEntry || first > last {
		return
	}
	at := first - r.PrevLogEntry - 1
	before := disk.Position{Term: r.PrevLogTerm, Index: first - 1}
	if at > 0 {
		before.Term = r.Entries[at-1].Term
	}
	if p, running := f.Progress(); running && p.Applied < first && before == f.newestSnapshot() {
		// The first entry may be uncommitted, so Raft has to be able to replace it. The snapshot proves what comes before.
		r.PrevLogEntry, r.PrevLogTerm, r.Entries = 0, 0, r.Entries[at:]
	} else {
		r.PrevLogEntry, r.PrevLogTerm, r.Entries = first, r.Entries[at].Term, r.Entries[at+1:]
	}
}

// followsOnlySnapshot reports whether a request continues the newest snapshot, whose last entry the log contradicts or no longer has. Raft compares
// the request with the log and rejects it, so the leader would send the same snapshot again and again.
func (f ResendFilter) followsOnlySnapshot(r *raft.AppendEntriesRequest) bool {
	if p, running := f.Progress(); !running || r.Term < p.Term || r.PrevLogEntry == 0 || r.PrevLogEntry != p.Applied {
		return false
	}
	var stored raft.Log
	if err := f.Cache.GetLog(r.PrevLogEntry, &stored); err == nil && stored.Term == r.PrevLogTerm {
		return false
	}
	return f.newestSnapshot() == disk.Position{Term: r.PrevLogTerm, Index: r.PrevLogEntry}
}

// continueSnapshot makes Raft accept a request for which followsOnlySnapshot is true. It deletes the entries that the snapshot covers, because
// some were never committed and must not reach another node. Raft replaces the later ones itself, and must be idle.
func (f ResendFilter) continueSnapshot(r *raft.AppendEntriesRequest) error {
	first, err := f.Cache.FirstIndex()
	if err != nil {
		return err
	}
	last, err := f.Cache.LastIndex()
	if err != nil {
		return err
	}
	if first != 0 && first <= r.PrevLogEntry {
		err = f.Cache.DeleteRange(first, min(last, r.PrevLogEntry))
	}
	r.PrevLogEntry, r.PrevLogTerm = 0, 0
	return err
}
