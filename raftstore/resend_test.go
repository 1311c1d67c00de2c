package raftstore

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/raftstore/internal/fsm"
)

// scriptedLeader sends Raft requests to one follower. Its methods count entries from base, where the follower's log ended at first.
type scriptedLeader struct {
	t              *testing.T
	transport      *raft.NetworkTransport
	follower       *Store
	term           uint64
	base, baseTerm uint64
	inherited      uint64 // the entries up to this one are from the previous term
}

var scriptedHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("n1"), Addr: []byte("n1:1")}

func withScriptedLeader(t *testing.T, script func(*scriptedLeader)) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer c.close()
		c.kill("n1")
		c.kill("n2")
		time.Sleep(5 * time.Second) // the previous leader steps down
		follower := c.stores["n0"]
		listener := c.net.listen("n1:1")
		defer listener.Close()
		c.net.set("n1", follower) // makes the address reachable
		transport := testTransport(c, listener, "n1")
		defer transport.Close()
		var last raft.Log
		must(t, follower.disk.GetLog(follower.raft.LastIndex(), &last))
		script(&scriptedLeader{t: t, transport: transport, follower: follower, term: 100, base: last.Index, baseTerm: last.Term})
	})
}

func (l *scriptedLeader) termOf(entry uint64) uint64 {
	switch {
	case entry == 0:
		return l.baseTerm
	case entry <= l.inherited:
		return l.term - 1
	}
	return l.term
}

// trySend sends the entries after prev up to last, and reports whether the follower accepted them.
func (l *scriptedLeader) trySend(prev, last, committed uint64) bool {
	l.t.Helper()
	req := &raft.AppendEntriesRequest{RPCHeader: scriptedHeader, Term: l.term, PrevLogEntry: l.base + prev, PrevLogTerm: l.termOf(prev), LeaderCommitIndex: l.base + committed}
	for i := prev + 1; i <= last; i++ {
		req.Entries = append(req.Entries, &raft.Log{Index: l.base + i, Term: l.termOf(i), Type: raft.LogNoop})
	}
	var resp raft.AppendEntriesResponse
	must(l.t, l.transport.AppendEntries("n0", "n0:1", req, &resp))
	return resp.Success
}

func (l *scriptedLeader) send(prev, last, committed uint64) {
	l.t.Helper()
	if !l.trySend(prev, last, committed) {
		l.t.Fatalf("the entries %d to %d were rejected", prev+1, last)
	}
}

// install sends a snapshot that ends at last.
func (l *scriptedLeader) install(last uint64) {
	l.t.Helper()
	var image bytes.Buffer
	must(l.t, locked(l.follower, (*fsm.State).Snapshot).Encode(&image, nil))
	req := &raft.InstallSnapshotRequest{
		RPCHeader: scriptedHeader, SnapshotVersion: 1, Term: l.term, LastLogIndex: l.base + last, LastLogTerm: l.term, Size: int64(image.Len()),
		Configuration: raft.EncodeConfiguration(l.follower.raft.GetConfiguration().Configuration()), ConfigurationIndex: 1,
	}
	var resp raft.InstallSnapshotResponse
	if err := l.transport.InstallSnapshot("n0", "n0:1", req, &resp, &image); err != nil || !resp.Success {
		l.t.Fatalf("the snapshot up to %d was rejected: %+v, %v", last, resp, err)
	}
}

func (l *scriptedLeader) wantApplied(want uint64) {
	l.t.Helper()
	if got := l.follower.raft.AppliedIndex() - l.base; got != want {
		l.t.Fatalf("applied up to %d, want %d", got, want)
	}
}

func TestDelayedSnapshotIsNotInstalled(t *testing.T) {
	withScriptedLeader(t, func(l *scriptedLeader) {
		l.install(100)
		l.send(100, 110, 105)
		for _, delayed := range []uint64{50, 100, 103} {
			l.install(delayed)
			l.wantApplied(105)
		}
		l.send(110, 111, 111)
		l.wantApplied(111)
	})
}

// A leader that was elected by nodes with stale state has other entries than the follower has applied.
func TestSnapshotOfAnotherHistoryIsInstalled(t *testing.T) {
	for _, last := range []uint64{50, 103} {
		withScriptedLeader(t, func(l *scriptedLeader) {
			l.install(100)
			l.send(100, 110, 105)
			l.term++
			l.install(last)
			l.wantApplied(last)
		})
	}
}

func TestEntriesAreResentAfterASnapshot(t *testing.T) {
	withScriptedLeader(t, func(l *scriptedLeader) {
		l.install(100)
		l.send(100, 110, 100) // the leader does not get this answer
		l.send(100, 101, 110)
		l.wantApplied(101) // the request says nothing about later entries
		l.send(95, 112, 112)
		l.wantApplied(112)
		l.term, l.inherited = l.term+1, 100
		if l.trySend(100, 113, 113) {
			l.t.Error("applied entries were replaced")
		}
	})
}

func TestUncommittedEntryAfterASnapshotIsReplaced(t *testing.T) {
	for _, prev := range []uint64{95, 100} {
		withScriptedLeader(t, func(l *scriptedLeader) {
			l.install(100)
			l.send(100, 110, 100)
			l.term++
			if l.trySend(prev, 105, 105) {
				l.t.Fatal("entries that contradict the snapshot were accepted")
			}
			l.inherited = 100
			l.send(prev, 105, 105)
			l.wantApplied(105)
			l.send(105, 106, 106)
		})
	}
}

func TestDelayedEntriesAreNotStoredBeforeASnapshot(t *testing.T) {
	withScriptedLeader(t, func(l *scriptedLeader) {
		l.install(100)
		if l.trySend(0, 10, 10) {
			l.t.Error("entries that the snapshot includes were stored")
		}
		l.send(100, 101, 101)
		l.wantApplied(101)
	})
}
