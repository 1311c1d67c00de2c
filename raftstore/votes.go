package raftstore

import (
	"context"
	"fmt"
	"strconv"

	"innkeeper/cluster/wire"
	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/votes"
)

// This file connects package votes to the Store.

// reportTo describes this server's Raft state to a node that has just started.
func (s *Store) reportTo(node string) votes.Report {
	stats := s.raft.Stats() // the only way to read the term of the last entry without the disk
	position := func(of string) disk.Position {
		term, _ := strconv.ParseUint(stats[of+"_term"], 10, 64)
		index, _ := strconv.ParseUint(stats[of+"_index"], 10, 64)
		return disk.Position{Term: term, Index: index}
	}
	r := votes.Report{Term: s.Term(), Last: position("last_log"), Witnessed: s.witness.Index(node)}
	if snapshot := position("last_snapshot"); snapshot.Index > r.Last.Index {
		r.Last = snapshot
	}
	if s.votes.Current() {
		for _, m := range s.View().Members {
			if m.State == Dead {
				r.Dead = append(r.Dead, m.Node)
			}
		}
	}
	return r
}

// guardVotes sets up the vote guard and the witness from what the disk holds. discarded is the value of disk.KeyDiscarded.
func (s *Store) guardVotes() (discarded string, err error) {
	cause, err := s.disk.Get(disk.KeyDiscarded)
	if err != nil {
		return "", err
	}
	saved, err := s.disk.Get(keyWitness)
	if err != nil {
		return "", err
	}
	if len(cause) > 0 {
		s.stats.discarded.Add(1)
	}
	s.votes = votes.NewGuard(len(cause) > 0, s.membership.HasState(), s.config.VoterWait, s.membership.otherVoters)
	s.witness = votes.LoadWitness(saved, s.log)
	return string(cause), nil
}

func (s *Store) raftProgress() (p votes.Progress, running bool) {
	if !s.started.Load() {
		return votes.Progress{}, false
	}
	return votes.Progress{Term: s.raft.CurrentTerm(), Applied: s.raft.AppliedIndex(), Last: s.raft.LastIndex()}, true
}

// surveyNode implements votes.Node.
type surveyNode struct{ *Store }

func (n surveyNode) Servers() []ServerInfo { return n.membership.Servers() }
func (n surveyNode) LastIndex() uint64     { return n.raft.LastIndex() }

// Ask returns an empty report if this store has no Forwarder.
func (n surveyNode) Ask(ctx context.Context, node string) (votes.Report, error) {
	c := &n.config
	if c.Forward == nil {
		return votes.Report{}, nil
	}
	answer, err := c.Forward.Forward(ctx, node, append([]byte{forwardReport, forwardVersion}, c.NodeID...))
	if err != nil {
		return votes.Report{}, err
	}
	d := wire.Reader{Rest: answer}
	if status := d.Byte(); status != statusReport {
		return votes.Report{}, fmt.Errorf("report has status %d", status)
	}
	return votes.DecodeReport(d.Rest)
}

// Verified implements votes.Node.
func (n surveyNode) Verified(discarded bool) {
	n.membersChanged.Raise()
	if discarded {
		_ = n.disk.Set(disk.KeyDiscarded, nil) // a failure stops the store
	}
}
