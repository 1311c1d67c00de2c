package votes

import (
	"context"
	"encoding/binary"
	"log/slog"
	"sync"
	"time"

	"innkeeper/cluster/wire"
	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/fsm"
)

// surveysPerHeartbeat is how often, per Survey.Heartbeat, a node whose state is not verified asks the other servers about theirs.
const surveysPerHeartbeat = 5

// blockedWarnInterval is how often a node that has lost state repeats that it is still waiting.
const blockedWarnInterval = 30 * time.Second

// Append appends the encoded report.
func (r Report) Append(dst []byte) []byte {
	for _, n := range []uint64{r.Term, r.Last.Term, r.Last.Index, r.Witnessed, uint64(len(r.Dead))} {
		dst = binary.AppendUvarint(dst, n)
	}
	for _, node := range r.Dead {
		dst = wire.AppendBytes(dst, node)
	}
	return dst
}

// DecodeReport ignores trailing bytes, so that a later version can add fields.
func DecodeReport(b []byte) (Report, error) {
	d := wire.Reader{Rest: b}
	r := Report{Term: d.Uvarint(), Last: disk.Position{Term: d.Uvarint(), Index: d.Uvarint()}, Witnessed: d.Uvarint()}
	for range d.Count(fsm.MaxMembers) {
		r.Dead = append(r.Dead, d.String(fsm.MaxStringBytes))
	}
	return r, d.Err
}

// Node is what a Survey needs from the running node.
type Node interface {
	Servers() []fsm.ServerInfo
	Leader() string
	IsLeader() bool
	Term() uint64
	LastIndex() uint64
	// Ask requests the report of another server.
	Ask(ctx context.Context, node string) (Report, error)
	// Verified is called once, when the node has caught up. discarded is true if it had started with discarded state.
	Verified(discarded bool)
}

// Survey collects the reports that a Guard needs, from the start of a node until its state is verified.
type Survey struct {
	Node      Node
	NodeID    string
	Guard     *Guard
	Witness   *Witness
	Log       *slog.Logger
	Heartbeat time.Duration // Raft's heartbeat timeout
	Discarded string        // why the state was discarded; "" if it was not
}

// Run returns when the state is verified or ctx ends.
func (s Survey) Run(ctx context.Context) {
	if s.Guard.current.Load() && s.Discarded == "" {
		return
	}
	if s.Discarded != "" {
		s.Log.Warn("Raft state was discarded; this node does not vote until it has received the log from a leader", "cause", s.Discarded)
	}
	tick := time.NewTicker(s.Heartbeat / surveysPerHeartbeat)
	defer tick.Stop()
	lost, gaveUp := s.Discarded != "", false
	for warnAt := time.Now().Add(s.Guard.wait); ; {
		lost = s.askAll(ctx) || lost
		if s.Node.IsLeader() { // a cluster of one sends no entries
			s.Guard.caughtUp(s.Node.Term())
		}
		select {
		case <-ctx.Done():
			return
		case <-s.Guard.verified:
			s.finish(lost)
			return
		case <-tick.C:
		}
		if s.Node.Leader() != "" {
			continue
		}
		voters, _ := s.Guard.otherVoters()
		var missing []string
		var expired bool
		s.Guard.with(func(p *policy) { missing, expired = p.missing(voters), p.expired(time.Now()) })
		switch {
		case lost && time.Now().After(warnAt):
			warnAt = time.Now().Add(blockedWarnInterval)
			s.Log.Error("no leader, and this node has lost Raft state; start the other voters. If they are lost too, stop all nodes and run "+
				"innkeeper recover on the one with the newest data", "unreachable", missing)
		case expired && len(missing) > 0 && !gaveUp:
			gaveUp = true
			s.Log.Warn("voting without having compared Raft state with all voters", "unreachable", missing, "waited", s.Guard.wait)
		}
	}
}

func (s Survey) finish(lost bool) {
	s.Node.Verified(s.Discarded != "")
	if lost {
		s.Log.Info("Raft state repaired", "last_index", s.Node.LastIndex())
	}
}

// askAll asks every other server once, and reports whether an answer proved this node stale.
func (s Survey) askAll(ctx context.Context) (provedStale bool) {
	ctx, cancel := context.WithTimeout(ctx, s.Heartbeat)
	defer cancel()
	var asking sync.WaitGroup
	for _, server := range s.Node.Servers() {
		if server.ID == s.NodeID {
			continue
		}
		asking.Go(func() {
			r, err := s.Node.Ask(ctx, server.ID)
			if err != nil {
				return
			}
			last, proof := s.Node.LastIndex(), false
			s.Guard.with(func(p *policy) { proof = p.record(server.ID, r, last, time.Now()) })
			if proof { // at most once
				provedStale = true
				s.Witness.losses.Add(1)
				s.Log.Warn("stale Raft state detected: this node has lost committed entries, as after restoring a copy of its disk; it will receive them from a leader",
					"last_index", last, "acknowledged_index", r.Witnessed, "witness", server.ID)
			}
		})
	}
	asking.Wait()
	return provedStale
}
