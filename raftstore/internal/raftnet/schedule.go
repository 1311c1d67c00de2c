package raftnet

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// patience is how long an entry waits for the preferred followers before the others get it too. It is the most that a fault of a
	// preferred follower adds to a commit. If followers usually take this long, as between regions, all get each entry immediately.
	patience = 10 * time.Millisecond
	// tailEntries is the most entries in a request that Raft has not put together itself.
	tailEntries = 32
	// A follower that lacks batchEntries or batchBytes gets them without waiting for a heartbeat, so it can always catch up in one request.
	batchEntries = 24
	batchBytes   = 64 << 10
)

// position says up to where a log agrees with that of a term's leader, and how much of it is committed.
type position struct{ term, entry, commit uint64 }

// progress is what a schedule knows about a follower.
type progress struct {
	has      position      // acknowledged; zero if the latest request has failed
	usual    time.Duration // moving average of the time to acknowledge entries
	canAsk   bool          // it asks for entries when a reader waits there
	askedFor time.Time     // until when it has asked to get everything immediately
}

// schedule decides which followers must be sent something now. The others get it with their next heartbeat. It does no I/O and reads no
// clock. Raft's safety does not depend on these decisions. See docs/decisions/0293-commits-go-to-a-quorum-first.md.
type schedule struct {
	voters    []raft.ServerID // without this node; the preferred ones first
	followers map[raft.ServerID]*progress
	last      position    // of this node's log, including the entries that are being stored
	urgent    uint64      // every follower must get the entries up to this one, and their commit, without delay
	tail      []*raft.Log // the latest entries, all of one term. Requests share the array, so elements are never overwritten
}

func (s *schedule) of(id raft.ServerID) *progress {
	if s.followers[id] == nil {
		if s.followers == nil {
			s.followers = map[raft.ServerID]*progress{}
		}
		s.followers[id] = &progress{}
	}
	return s.followers[id]
}

// add notes an entry that is about to be stored.
func (s *schedule) add(e *raft.Log, urgent bool) {
	if e.Term != s.last.term || e.Index != s.last.entry+1 {
		s.tail = nil
	}
	s.last.term, s.last.entry = e.Term, e.Index
	if urgent {
		s.urgent = e.Index
	}
	if e.Type != raft.LogCommand && e.Type != raft.LogBarrier { // a configuration takes effect on receipt, so the leader must have it first
		s.tail = nil
		return
	}
	s.tail = append(s.tail[max(len(s.tail)+1-tailEntries, 0):], e)
}

// after returns the entries from a position to the end of the log, or nil unless the tail has them all.
func (s *schedule) after(p position) []*raft.Log {
	if len(s.tail) == 0 || p.term != s.last.term || p.entry+1 < s.tail[0].Index || p.entry >= s.last.entry {
		return nil
	}
	return s.tail[p.entry+1-s.tail[0].Index:]
}

// commitFor returns the commit index for a request. Once another leader's entries are here, it may refer to those instead of the request's.
func (s *schedule) commitFor(p position) uint64 {
	if p.term != s.last.term {
		return p.commit
	}
	return max(p.commit, s.last.commit)
}

// timed notes how long a follower took to acknowledge entries. A voter overtakes another only if it is clearly quicker, because each
// change costs a request.
func (s *schedule) timed(id raft.ServerID, took time.Duration) {
	p := s.of(id)
	p.usual += (min(took, 4*patience) - p.usual) / 4
	for i := 1; i < len(s.voters); i++ {
		if s.of(s.voters[i]).usual*3/2 < s.of(s.voters[i-1]).usual {
			s.voters[i-1], s.voters[i] = s.voters[i], s.voters[i-1]
		}
	}
}

// hasNews reports whether a follower lacks an entry or a commit.
func (s *schedule) hasNews(id raft.ServerID) bool {
	has := s.of(id).has
	return has.entry < s.last.entry || has.commit < s.last.commit
}

// due reports whether a follower has news that cannot wait for its next heartbeat.
func (s *schedule) due(id raft.ServerID, now time.Time) bool {
	p := s.of(id)
	switch {
	case !s.hasNews(id):
		return false
	case !p.canAsk || now.Before(p.askedFor):
		return true
	case p.has.entry < s.urgent || p.has.commit < min(s.urgent, s.last.commit):
		return true
	case p.has.entry >= s.last.entry:
		return false
	}
	missing := s.after(p.has)
	return missing == nil || isFullBatch(missing) || s.neededForQuorum(id, now)
}

func isFullBatch(entries []*raft.Log) bool {
	size := 0
	for _, e := range entries {
		size += len(e.Data)
	}
	return len(entries) >= batchEntries || size >= batchBytes
}

// neededForQuorum reports whether a follower is a voter, and too few of the voters before it keep up.
func (s *schedule) neededForQuorum(id raft.ServerID, now time.Time) bool {
	rank := slices.Index(s.voters, id)
	if rank < 0 {
		return false
	}
	lacking := (len(s.voters) + 1) / 2
	for _, other := range s.voters[:rank] {
		if s.keepsUp(s.of(other), now) {
			lacking--
		}
	}
	return lacking > 0
}

// keepsUp reports whether a follower can be expected to acknowledge each entry within patience.
func (s *schedule) keepsUp(p *progress, now time.Time) bool {
	if p.usual >= patience || p.has.term != s.last.term {
		return false
	}
	missing := s.after(p.has)
	return p.has.entry >= s.last.entry || missing != nil && now.Sub(missing[0].AppendedAt) < patience
}

// deadline returns when a voter may become due because an entry is still not committed, or zero.
func (s *schedule) deadline(now time.Time) time.Time {
	for _, id := range s.voters {
		for _, e := range s.after(s.of(id).has) {
			if at := e.AppendedAt.Add(patience); e.Index > s.last.commit && at.After(now) && !s.due(id, now) {
				return at
			}
		}
	}
	return time.Time{}
}
