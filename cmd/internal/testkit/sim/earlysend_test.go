//go:build integration

package sim

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/raftstore"
)

// awaitFollowerAhead slows the disks of all nodes but one follower. It then occupies a new channel, and returns that follower shortly
// after it has stored the transition while the leader is still writing it, or nil if that does not happen.
func (s *Sim) awaitFollowerAhead(leader *Node, client *Client, channel string) *Node {
	const slowSync = 200 * time.Millisecond
	type write struct {
		command []byte
		began   time.Time
	}
	var writing atomic.Pointer[write]
	follower, ahead := s.Core()[(leader.Index+1)%len(s.Core())], make(chan struct{})
	for _, n := range s.Core() {
		if disk := n.disk.Load(); n != follower {
			disk.OnWrite(func(w raftstore.Write) (time.Duration, error) {
				if n == leader && slices.ContainsFunc(w.Data, func(command []byte) bool { return bytes.Contains(command, []byte(channel)) }) {
					writing.Store(&write{w.Data[0], time.Now()})
				}
				return slowSync, nil
			})
			defer disk.OnWrite(nil)
		}
	}
	notify, disk := sync.OnceFunc(func() { close(ahead) }), follower.disk.Load()
	disk.OnWritten(func(w raftstore.Write) {
		if l := writing.Load(); l != nil && time.Since(l.began) < slowSync/2 && len(w.Data) > 0 && bytes.Equal(w.Data[0], l.command) {
			notify()
		}
	})
	defer disk.OnWritten(nil)
	client.Attach(channel, 0)
	select {
	case <-ahead:
		time.Sleep(slowSync / 4) // the follower must not apply the entry in this time
		ctx, cancel := context.WithTimeout(s.ctx, slowSync/8)
		defer cancel()
		events, err := s.Reader.Events(ctx, follower.Index, 0)
		if err != nil {
			s.fail("node %d does not list its events: %v", follower.Index, err)
		}
		s.rec.record(func(h *History) { h.Logs = append(h.Logs, events) })
		return follower
	case <-time.After(2 * time.Second):
		return nil
	}
}

// The leader sends entries before it has stored them. It loses power when one follower has an entry: alone, with that follower, with the
// other one, and with both. In the third case the first follower is cut off, so the others replace the entry.
func TestLeaderCrashesBetweenSendAndSync(t *testing.T) {
	t.Parallel()
	const rounds, cutSpan = 4, 10 * time.Second
	seed := uint64(max(*oneSeed, 0))
	h, found := inBubble(t, seed, Options{}, func(s *Sim) (*History, []Violation) {
		if !s.Ready() {
			s.fail("the new cluster does not get ready")
		}
		s.Follow()
		churn, stop := context.WithCancel(s.ctx)
		defer stop()
		var clients sync.WaitGroup
		for _, c := range s.Clients() {
			clients.Go(func() { s.script(churn, c, s.random(uint64(c.ID)+5000)) })
		}
		occupant, attempts := s.AddClient(), 0
		occupant.Connect(0)
		for round := range rounds {
			var leader, ahead *Node
			if !s.Ready() || !await(time.Minute, time.Second, func() bool {
				if leader = s.Leader(); leader != nil {
					attempts++
					ahead = s.awaitFollowerAhead(leader, occupant, fmt.Sprintf("room:ahead-%03d", attempts))
				}
				return ahead != nil
			}) {
				s.fail("round %d: no follower stores an entry before its leader", round)
				break
			}
			var cut sync.WaitGroup
			if round == 2 {
				cut.Go(func() { s.cutOff(ahead, cutSpan) })
			}
			s.killAndRestart(slices.DeleteFunc(s.Core(), func(n *Node) bool {
				return n == ahead && round&1 == 0 || n != ahead && n != leader && round&2 == 0
			}), func() {})
			cut.Wait()
		}
		time.Sleep(time.Until(s.healedBy()))
		stop()
		clients.Wait()
		return s.Finish()
	})
	if len(found) > 0 {
		Report(t.Output(), seed, nil, h, found)
		t.Fail()
	}
}
