package raftstore

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"
)

// A leader repeats a request whose answer it did not get, and a request that it gave up on may still arrive after later ones. This file
// handles the two such cases that hashicorp/raft 1.8.0 gets wrong on a follower.

// followerState is what a follower has stored and applied.
type followerState struct {
	disk interface {
		raft.LogStore
		raft.SnapshotStore
	}
	progress func() (term, applied uint64, running bool)
}

var errNotReadyForSnapshot = errors.New("this node is not ready for a snapshot of this term")

// answerOldSnapshot answers a request whose snapshot ends before the last applied entry, and reports whether it did. Raft would install
// it, and then panic on the compacted entries that it has to apply again. Raft must be idle.
func (f followerState) answerOldSnapshot(rpc raft.RPC, r *raft.InstallSnapshotRequest) bool {
	term, applied, running := f.progress()
	if running && (r.Term < term || r.LastLogIndex >= applied || !f.includes(logPosition{r.LastLogTerm, r.LastLogIndex})) {
		return false
	}
	_, err := io.Copy(io.Discard, rpc.Reader) // the next request follows on the same connection
	if !running || r.Term > term {            // only Raft may accept a new term, which the next heartbeat brings
		err = errNotReadyForSnapshot
	}
	rpc.Respond(&raft.InstallSnapshotResponse{Term: term, Success: err == nil}, err)
	return true
}

// includes reports whether this node's history can contain an entry. If not, the leader was elected by nodes with stale state, and its
// snapshot has to replace this node's.
func (f followerState) includes(entry logPosition) bool {
	if snapshots, err := f.disk.List(); err == nil && len(snapshots) > 0 && snapshots[0].Index >= entry.index {
		return snapshots[0].Term >= entry.term
	}
	var stored raft.Log
	return f.disk.GetLog(entry.index, &stored) == nil && stored.Term == entry.term
}

// skipCompacted makes a request begin at the first entry of the log, if it begins earlier and includes that entry. Raft rejects a
// request whose previous entry is only in a snapshot, and the leader would then resend that snapshot until it has a newer one.
func (f followerState) skipCompacted(r *raft.AppendEntriesRequest) {
	first, err := f.disk.FirstIndex()
	last := r.PrevLogEntry + uint64(len(r.Entries))
	if err != nil || r.PrevLogEntry == 0 || first <= r.PrevLogEntry || first > last {
		return
	}
	skipped := first - r.PrevLogEntry
	r.PrevLogEntry, r.PrevLogTerm, r.Entries = first, r.Entries[skipped-1].Term, r.Entries[skipped:]
	r.LeaderCommitIndex = min(r.LeaderCommitIndex, last) // later entries of the log have not been compared
}
