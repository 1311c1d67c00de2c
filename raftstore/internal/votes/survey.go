package raftstore

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"strconv"
	"sync"
	"time"

	"innkeeper/cluster/protocol"
	"innkeeper/cluster/wire"
	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/fsm"
)

// surveysPerHeartbeat is how often, per Config.Heartbeat, a node whose state is not verified asks the other servers about theirs.
const surveysPerHeartbeat = 5

// blockedWarnInterval is how often a node that has lost state repeats that it is still waiting.
const blockedWarnInterval = 30 * time.Second

func (r peerReport) append(dst []byte) []byte {
	dst = append(dst, statusReport)
	for _, n := range []uint64{r.term, r.last.term, r.last.index, r.witnessed, uint64(len(r.dead))} {
		dst = binary.AppendUvarint(dst, n)
	}
	for _, node := range r.dead {
		dst = wire.AppendBytes(dst, node)
	}
	return dst
}

// decodePeerReport ignores trailing bytes, so that a later version can add fields.
func decodePeerReport(b []byte) (peerReport, error) {
	d := wire.Reader{Rest: b}
	if status := d.Byte(); status != statusReport {
		return peerReport{}, fmt.Errorf("report has status %d", status)
	}
	r := peerReport{term: d.Uvarint(), last: logPosition{d.Uvarint(), d.Uvarint()}, witnessed: d.Uvarint()}
	for range d.Count(fsm.MaxMembers) {
		r.dead = append(r.dead, d.String(fsm.MaxStringBytes))
	}
	return r, d.Err
}

// reportTo describes this server's Raft state to a node that has just started.
func (s *Store) reportTo(node string) peerReport {
	stats := s.raft.Stats() // the only way to read the term of the last entry without the disk
	position := func(of string) logPosition {
		term, _ := strconv.ParseUint(stats[of+"_term"], 10, 64)
		index, _ := strconv.ParseUint(stats[of+"_index"], 10, 64)
		return logPosition{term, index}
	}
	r := peerReport{term: s.Term(), last: position("last_log"), witnessed: s.witness.index(node)}
	if snapshot := position("last_snapshot"); snapshot.index > r.last.index {
		r.last = snapshot
	}
	if s.votes.current.Load() {
		for _, m := range s.View().Members {
			if m.State == Dead {
				r.dead = append(r.dead, m.Node)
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
	initial := trustCurrent
	if len(cause) > 0 {
		initial = trustDiscarded
		s.stats.discarded.Add(1)
	} else if s.membership.HasState() {
		initial = trustUnverified
	}
	s.votes, s.witness = newVoteGuard(initial, s.config.VoterWait, s.membership.otherVoters), loadWitness(saved, s.log, &s.stats)
	return string(cause), nil
}

// survey collects the reports that a votePolicy needs, from the start of a Store until its state is verified.
type survey struct {
	store     *Store
	discarded string // why the state was discarded; "" if it was not
}

func (v survey) run(ctx context.Context) {
	s := v.store
	if s.votes.current.Load() && v.discarded == "" {
		return
	}
	if v.discarded != "" {
		s.log.Warn("Raft state was discarded; this node does not vote until it has received the log from a leader", "cause", v.discarded)
	}
	tick := time.NewTicker(s.config.Heartbeat / surveysPerHeartbeat)
	defer tick.Stop()
	lost, gaveUp := v.discarded != "", false
	for warnAt := time.Now().Add(s.config.VoterWait); ; {
		lost = v.askAll(ctx) || lost
		if s.IsLeader() { // a cluster of one sends no entries
			s.votes.caughtUp(s.Term())
		}
		select {
		case <-ctx.Done():
			return
		case <-s.votes.verified:
			v.finish(lost)
			return
		case <-tick.C:
		}
		if s.Leader() != "" {
			continue
		}
		voters, _ := s.membership.otherVoters()
		var missing []string
		var expired bool
		s.votes.with(func(p *votePolicy) { missing, expired = p.missing(voters), p.expired(time.Now()) })
		switch {
		case lost && time.Now().After(warnAt):
			warnAt = time.Now().Add(blockedWarnInterval)
			s.log.Error("no leader, and this node has lost Raft state; start the other voters. If they are lost too, stop all nodes and run "+
				"innkeeper recover on the one with the newest data", "unreachable", missing)
		case expired && len(missing) > 0 && !gaveUp:
			gaveUp = true
			s.log.Warn("voting without having compared Raft state with all voters", "unreachable", missing, "waited", s.config.VoterWait)
		}
	}
}

func (v survey) finish(lost bool) {
	v.store.membersChanged.Raise()
	if v.discarded != "" {
		_ = v.store.disk.Set(disk.KeyDiscarded, nil) // a failure stops the store
	}
	if lost {
		v.store.log.Info("Raft state repaired", "last_index", v.store.raft.LastIndex())
	}
}

// askAll asks every other server once, and reports whether an answer proved this node stale.
func (v survey) askAll(ctx context.Context) (provedStale bool) {
	s := v.store
	ctx, cancel := context.WithTimeout(ctx, s.config.Heartbeat)
	defer cancel()
	var asking sync.WaitGroup
	for _, server := range s.membership.Servers() {
		if server.ID == s.config.NodeID {
			continue
		}
		asking.Go(func() {
			r, err := v.ask(ctx, server.ID)
			if err != nil {
				return
			}
			last, proof := s.raft.LastIndex(), false
			s.votes.with(func(p *votePolicy) { proof = p.record(server.ID, r, last, time.Now()) })
			if proof { // at most once
				provedStale = true
				s.stats.stale.Add(1)
				s.log.Warn("stale Raft state detected: this node has lost committed entries, as after restoring a copy of its disk; it will receive them from a leader",
					"last_index", last, "acknowledged_index", r.witnessed, "witness", server.ID)
			}
		})
	}
	asking.Wait()
	return provedStale
}

// ask returns an empty report for a running node of an older release, so that an upgrade does not delay elections.
func (v survey) ask(ctx context.Context, node string) (peerReport, error) {
	c := &v.store.config
	if c.Forward == nil || !protocol.RaftReports.SupportedBy(int(min(c.Level, cmp.Or(c.Linked(node), c.Level)))) {
		return peerReport{}, nil
	}
	answer, err := c.Forward.Forward(ctx, node, append([]byte{forwardReport, forwardVersion}, c.NodeID...))
	if err != nil {
		return peerReport{}, err
	}
	return decodePeerReport(answer)
}
