package raftstore

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/raftstore/internal/fsm"
)

// The former leader has an uncommitted entry. Its successor syncs slowly, and its first requests to that node fail. It then repeats a request
// that ends before its own first entry, but with a commit index that includes that entry.
func TestUncommittedTailIsNotApplied(t *testing.T) {
	const sync = 35 * time.Millisecond
	for unreachable := time.Millisecond; unreachable < 2*sync; unreachable += 3 * time.Millisecond {
		t.Run(fmt.Sprint("unreachable for ", unreachable), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var refused atomic.Value // the ID of the node whose connections fail
				c := newTestCluster(t, 3, func(c *Config) {
					self, dial := c.Disk.NodeID(), c.Dial
					c.DialNode = func(ctx context.Context, node, addr string) (net.Conn, error) {
						if id := refused.Load(); id == node || id == self {
							return nil, errors.New("connection refused")
						}
						return dial(ctx, addr)
					}
				})
				defer c.close()
				former, s := c.leader()
				c.put(s, "committed")
				c.everyoneHas("committed")

				refused.Store(former)
				c.net.network.ResetConnections(c.net.host(former).IP())
				for id, disk := range c.disks {
					disk.OnWrite(func(w Write) (time.Duration, error) {
						if w.Op != "log" || id == former || c.stores[id].raft.State() != raft.Leader {
							return 0, nil
						}
						time.AfterFunc(unreachable, func() { refused.Store("") })
						return sync, nil
					})
				}
				lost := fsm.EncodeTableChange(fsm.TableChange{Put: Put{Table: "t", Key: "lost", Value: []byte("v")}})
				if s.raft.Apply(lost, 0).Error() == nil {
					t.Fatal("a leader without a quorum has committed an entry")
				}

				_, successor := c.leader()
				c.put(successor, "later")
				c.everyoneHas("later")
				if _, applied := s.Tables().Row("t", "lost"); applied {
					t.Error("the former leader has applied an entry that was never committed")
				}
			})
		})
	}
}

// Leaders of earlier releases do not limit the commit index, so the follower has to.
func TestFollowerLimitsTheCommitIndex(t *testing.T) {
	withScriptedLeader(t, func(l *scriptedLeader) {
		l.send(0, 5, 1)
		l.term, l.inherited = l.term+1, 2 // the next leader has other entries from the third on
		l.send(1, 1, 4)
		l.wantApplied(1)
		l.send(1, 2, 4)
		l.wantApplied(2)
		l.send(2, 4, 4)
		l.wantApplied(4)
	})
}

// A leader receives the first heartbeat of its successor, and then a command. An entry in the successor's term could differ from the
// successor's own entry at that index, and no later request would reveal the difference.
func TestDeposedLeaderAppendsNothingInTheNewTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer c.close()
		id, s := c.leader()
		c.put(s, "first")
		c.everyoneHas("first")
		listener := c.net.listen("successor:1")
		defer listener.Close()
		successor := testTransport(c, listener, "successor")
		defer successor.Close()

		heartbeat := &raft.AppendEntriesRequest{RPCHeader: scriptedHeader, Term: s.Term() + 1}
		var response raft.AppendEntriesResponse
		must(t, successor.AppendEntries(raft.ServerID(id), raft.ServerAddress(id+":1"), heartbeat, &response))
		if !response.Success {
			t.Fatalf("the heartbeat was rejected: %+v", response)
		}
		_ = s.raft.Barrier(0).Error()

		var last raft.Log
		must(t, s.disk.GetLog(s.raft.LastIndex(), &last))
		if last.Term == heartbeat.Term {
			t.Errorf("entry %d was appended in term %d, which belongs to another leader", last.Index, last.Term)
		}
	})
}
