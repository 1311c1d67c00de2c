package votes

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/raftstore/internal/disk"
)

// Guard applies a policy to the elections of one node. It is safe for concurrent use.
type Guard struct {
	otherVoters func() (voters []string, known bool) // known is false until Raft runs
	wait        time.Duration                        // policy.wait, which never changes
	current     atomic.Bool                          // policy.trust is trustCurrent
	verified    chan struct{}                        // closed when current is set

	mu     sync.Mutex
	policy policy
}

// NewGuard returns the guard of a node that is starting. wait limits how long an unverified node waits for the other voters.
func NewGuard(discarded, hasState bool, wait time.Duration, otherVoters func() (voters []string, known bool)) *Guard {
	switch {
	case discarded:
		return newGuard(trustDiscarded, wait, otherVoters)
	case hasState:
		return newGuard(trustUnverified, wait, otherVoters)
	}
	return newGuard(trustCurrent, wait, otherVoters)
}

func newGuard(initial trust, wait time.Duration, otherVoters func() ([]string, bool)) *Guard {
	g := &Guard{
		otherVoters: otherVoters, wait: wait, verified: make(chan struct{}),
		policy: policy{trust: initial, wait: wait, reports: map[string]Report{}},
	}
	if initial == trustCurrent {
		g.caughtUp(0)
	}
	return g
}

// Current reports whether the node is new, or has led or caught up with a leader since it started.
func (g *Guard) Current() bool { return g.current.Load() }

// StableStore wraps the store in which Raft keeps its votes.
func (g *Guard) StableStore(s raft.StableStore) raft.StableStore { return guardedVotes{s, g} }

// with calls fn with exclusive access to the policy.
func (g *Guard) with(fn func(*policy)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	fn(&g.policy)
}

func (g *Guard) caughtUp(term uint64) {
	if g.current.Load() {
		return
	}
	g.with(func(p *policy) {
		p.caughtUp(term)
		if !g.current.Swap(true) {
			close(g.verified)
		}
	})
}

func (g *Guard) noteContact() { g.with(func(p *policy) { p.noteContact(time.Now()) }) }

// allowsPreVote ignores the term: a candidate raises its term only after it wins a pre-vote.
func (g *Guard) allowsPreVote(candidate disk.Position) (ok bool) {
	if g.current.Load() {
		return true
	}
	voters, known := g.otherVoters()
	g.with(func(p *policy) { ok = known && p.allows(candidate, voters, time.Now()) })
	return ok
}

func (g *Guard) allowsVote(r *raft.RequestVoteRequest) (ok bool) {
	g.with(func(p *policy) { ok = r.Term >= p.minTerm })
	return ok && g.allowsPreVote(disk.Position{Term: r.LastLogTerm, Index: r.LastLogIndex})
}

// keyLastVoteTerm of the stable store belongs to Raft.
var keyLastVoteTerm = []byte("LastVoteTerm")

var errVoteWithheld = errors.New("this node has lost Raft state and cannot elect itself")

// guardedVotes keeps a node that has lost state from electing itself when it is, or believes that it is, the only voter. That election
// needs no network, but Raft abandons it if the vote cannot be stored.
type guardedVotes struct {
	raft.StableStore
	votes *Guard
}

func (g guardedVotes) SetUint64(key []byte, value uint64) error {
	if string(key) == string(keyLastVoteTerm) {
		if voters, known := g.votes.otherVoters(); known && len(voters) == 0 && !g.votes.allowsPreVote(disk.Position{}) {
			return errVoteWithheld
		}
	}
	return g.StableStore.SetUint64(key, value)
}
