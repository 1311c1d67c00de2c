package raftstore

import (
	"testing"

	"github.com/hashicorp/raft"
)

// A node may be sent a snapshot though it has entries behind it: when the answer to them got lost, and the leader has
// forgotten them meanwhile. It said that it has them, so they must stay. (Of a store that calls itself monotonic raft
// 1.8.0 deletes them, and goes on saying that they are there.)
func TestInstalledSnapshotKeepsWhatIsBehindIt(t *testing.T) {
	withScriptedLeader(t, func(l *scriptedLeader) {
		l.send(0, 20, 5)
		l.install(10)
		for i := l.base + 11; i <= l.base+20; i++ {
			var entry raft.Log
			if err := l.follower.disk.GetLog(i, &entry); err != nil || entry.Term != l.term {
				l.t.Fatalf("entry %d, which it has confirmed: %v", i, err)
			}
		}
		l.send(20, 21, 15)
		l.wantApplied(15)
	})
}

// The follower has uncommitted entries of an earlier leader that end before, at or after the end of the snapshot.
func TestSnapshotReplacesAConflictingTail(t *testing.T) {
	for _, tail := range []uint64{9, 10, 11, 20} {
		withScriptedLeader(t, func(l *scriptedLeader) {
			l.send(0, tail, 5)
			l.term, l.inherited = l.term+1, 5
			l.install(10)
			l.send(10, 10, 10)
			l.send(10, 12, 12)
			l.send(12, 13, 13)
			l.wantApplied(13)
			for i := uint64(1); i <= 20; i++ {
				var entry raft.Log
				if err := l.follower.disk.GetLog(l.base+i, &entry); err == nil && entry.Term != l.termOf(i) {
					l.t.Errorf("tail %d: entry %d of term %d remains", tail, i, entry.Term)
				}
			}
		})
	}
}
