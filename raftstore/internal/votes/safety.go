package votes

import (
	"github.com/hashicorp/raft"

	"innkeeper/raftstore/internal/raftnet"
)

// This file corrects two safety faults of hashicorp/raft 1.8.0. docs/decisions/0084-raft-library-faults.md lists all known ones.

// provenCommitIndex returns the commit index that a follower may take from a request: at most the request's last entry, as in Figure 2 of
// the Raft paper. The library limits it to the end of the follower's log instead, which may hold uncommitted entries of an earlier leader.
func provenCommitIndex(r *raft.AppendEntriesRequest) uint64 {
	return min(r.LeaderCommitIndex, r.PrevLogEntry+uint64(len(r.Entries)))
}

// orderedHeartbeats passes a heartbeat to Raft's main loop if it would change the term or the state. The library handles all heartbeats on
// the transport's goroutines. Its main loop could then continue as the leader, and append entries in the successor's term.
type orderedHeartbeats struct {
	raftnet.Transport
	follows  func(term uint64) bool
	mainLoop func(raft.RPC)
}

// OrderHeartbeats wraps outer, which must wrap t. follows reports whether this node is a follower that does not have to adopt a term.
func (t *Transport) OrderHeartbeats(outer raftnet.Transport, follows func(term uint64) bool) raftnet.Transport {
	return orderedHeartbeats{Transport: outer, follows: follows, mainLoop: t.deliver}
}

// SetHeartbeatHandler implements raft.Transport.
func (t orderedHeartbeats) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.Transport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if r, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && t.follows(r.Term) {
			handle(rpc)
		} else {
			t.mainLoop(rpc)
		}
	})
}
