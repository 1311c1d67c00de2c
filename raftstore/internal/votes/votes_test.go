package votes

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/raftnet"
)

func TestVotePolicy(t *testing.T) {
	start := time.Now()
	voters, behind, ahead := []string{"b", "c"}, disk.Position{Term: 2, Index: 50}, disk.Position{Term: 3, Index: 10}
	for name, c := range map[string]struct {
		reports   map[string]Report
		candidate disk.Position
		after     time.Duration
		want      bool
	}{
		"newest log":                  {map[string]Report{"b": {Last: behind}, "c": {Last: ahead}}, ahead, 0, true},
		"longer log of an older term": {map[string]Report{"b": {Last: behind}, "c": {Last: ahead}}, behind, 0, false},
		"a voter is missing":          {map[string]Report{"b": {Last: behind}}, behind, 0, false},
		"the wait is over":            {map[string]Report{"b": {Last: behind}}, behind, time.Second, true},
		"the missing voter is dead":   {map[string]Report{"b": {Last: behind, Dead: []string{"c"}}}, behind, 0, true},
		"proven stale":                {map[string]Report{"b": {Last: behind, Witnessed: 6}}, behind, time.Hour, false},
	} {
		p := policy{trust: trustUnverified, wait: time.Second, reports: map[string]Report{}}
		for node, r := range c.reports {
			decoded, err := DecodeReport(r.Append(nil))
			if err != nil {
				t.Fatal(err)
			}
			p.record(node, decoded, 5, start)
		}
		if got := p.allows(c.candidate, voters, start.Add(c.after)); got != c.want {
			t.Errorf("%s: allowed %v, want %v", name, got, c.want)
		}
	}
}

func TestForgottenVoteIsNotCastAgain(t *testing.T) {
	g := newGuard(trustUnverified, time.Second, func() ([]string, bool) { return []string{"b"}, true })
	for _, term := range []uint64{7, 8} { // term 8 began after this node started
		g.with(func(p *policy) { p.record("b", Report{Term: term}, 0, time.Now()) })
	}
	if g.allowsVote(&raft.RequestVoteRequest{Term: 7}) || !g.allowsVote(&raft.RequestVoteRequest{Term: 8}) {
		t.Error("want no vote in term 7, and one in term 8")
	}
	g.caughtUp(9)
	if g.allowsVote(&raft.RequestVoteRequest{Term: 9}) {
		t.Error("voted in the term of the current leader")
	}
}

// lastRequest records what a leader sends.
type lastRequest struct {
	raftnet.Transport
	sent raft.AppendEntriesRequest
}

func (l *lastRequest) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, r *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) error {
	l.sent = *r
	return errors.New("no answer")
}

// Followers of earlier releases do not limit the commit index, so the leader has to.
func TestLeaderLimitsTheCommitIndex(t *testing.T) {
	network := &lastRequest{}
	leader := &Transport{Transport: network, votes: newGuard(trustCurrent, 0, nil), witness: LoadWitness(nil, nil)}
	for committed, want := range map[uint64]uint64{7: 7, 12: 12, 20: 12} {
		r := &raft.AppendEntriesRequest{PrevLogEntry: 10, Entries: make([]*raft.Log, 2), LeaderCommitIndex: committed}
		_ = leader.AppendEntries("n1", "n1:1", r, &raft.AppendEntriesResponse{})
		if network.sent.LeaderCommitIndex != want || r.LeaderCommitIndex != committed {
			t.Errorf("commit index %d was sent as %d, want %d; Raft's request now has %d", committed, network.sent.LeaderCommitIndex, want, r.LeaderCommitIndex)
		}
	}
}
