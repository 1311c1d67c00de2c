package votes

import (
	"slices"
	"time"

	"innkeeper/raftstore/internal/disk"
)

// Report is a server's answer to a node that has just started.
type Report struct {
	Term      uint64
	Last      disk.Position
	Witnessed uint64   // a committed index that the asking node is known to have stored
	Dead      []string // members that are recorded as dead; empty unless the server's own state is current
}

// trust says how far a node can rely on its own Raft state.
type trust uint8

const (
	trustCurrent    trust = iota // the node is new, or has led or caught up with a leader since it started
	trustUnverified              // the state on disk may be an old copy
	trustStale                   // the node has provably lost committed entries
	trustDiscarded               // the state was damaged and has been discarded
)

// policy decides whether a node may vote, for itself or for another candidate. It does no I/O.
//
// Raft assumes that a node never forgets an entry or a vote. A disk restored from a copy breaks that assumption, and the node cannot tell
// from the disk alone. Together with a follower that lags, it could elect a leader that lacks committed entries. So after a start, a node
// votes only for a candidate whose log is at least as up to date as that of every other voter.
type policy struct {
	trust trust
	// wait limits how long an unverified node holds out for the other voters. Without a limit, a quorum could not restart the cluster.
	wait    time.Duration
	contact time.Time // when another server first responded; zero until then
	reports map[string]Report
	// minTerm is the lowest term in which this node cannot have cast a vote that it has forgotten.
	minTerm uint64
}

// noteContact starts the wait. Time in which the node could reach no server does not count.
func (p *policy) noteContact(now time.Time) {
	if p.contact.IsZero() {
		p.contact = now
	}
}

// record takes in a report. lastIndex is the end of this node's log, read after the report arrived. The result is true if this report is
// the first proof that the node is stale.
func (p *policy) record(node string, r Report, lastIndex uint64, now time.Time) (provedStale bool) {
	if p.trust == trustCurrent {
		return false
	}
	p.noteContact(now)
	if _, again := p.reports[node]; !again { // later terms began after this node started
		p.minTerm = max(p.minTerm, r.Term+1)
	}
	p.reports[node] = r
	if p.trust == trustUnverified && lastIndex < r.Witnessed {
		p.trust = trustStale
		return true
	}
	return false
}

// caughtUp ends all restrictions, because the node has the complete log of the leader of a term.
func (p *policy) caughtUp(term uint64) {
	p.trust, p.reports = trustCurrent, nil
	p.minTerm = max(p.minTerm, term+1)
}

// missing lists the voters that have not reported and may have entries that no other voter has.
func (p *policy) missing(voters []string) (nodes []string) {
	for _, voter := range voters {
		_, accounted := p.reports[voter]
		for _, r := range p.reports {
			accounted = accounted || slices.Contains(r.Dead, voter)
		}
		if !accounted {
			nodes = append(nodes, voter)
		}
	}
	return nodes
}

// expired reports whether an unverified node has given up waiting.
func (p *policy) expired(now time.Time) bool {
	return p.trust == trustUnverified && !p.contact.IsZero() && now.Sub(p.contact) >= p.wait
}

// allows reports whether this node may support a candidate. voters are the other voters. Raft's own rules apply in addition.
func (p *policy) allows(candidate disk.Position, voters []string, now time.Time) bool {
	switch {
	case p.trust == trustCurrent || p.expired(now):
		return true
	case p.trust == trustDiscarded:
		return false
	case len(voters) == 0:
		return p.trust == trustUnverified
	case len(p.missing(voters)) > 0:
		return false
	}
	return !slices.ContainsFunc(voters, func(voter string) bool { return candidate.Before(p.reports[voter].Last) })
}
