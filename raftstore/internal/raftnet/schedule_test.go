package raftnet

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

var appended = time.Unix(1000, 0)

// scheduleOf returns a schedule whose followers have entry 10 and its commit. Each has a name of one letter, and z has no vote.
func scheduleOf(voters string) *schedule {
	s := &schedule{last: position{2, 10, 10}}
	for _, name := range voters {
		s.voters = append(s.voters, raft.ServerID(name))
	}
	for _, name := range voters + "z" {
		*s.of(raft.ServerID(name)) = progress{has: s.last, usual: time.Millisecond, canAsk: true}
	}
	return s
}

func addCommands(s *schedule, count, size int) {
	for range count {
		s.add(&raft.Log{Term: 2, Index: s.last.entry + 1, Data: make([]byte, size), AppendedAt: appended}, false)
	}
}

func TestWhoIsDue(t *testing.T) {
	committed := func(s *schedule) { s.of("a").has.entry, s.last.commit = 11, 11 }
	for name, c := range map[string]struct {
		voters string
		then   func(*schedule) // after entry 11 was added
		after  time.Duration
		want   string
		hedged bool // there is a deadline
	}{
		"a single voter":              {},
		"two voters":                  {voters: "a", want: "a"},
		"three voters":                {voters: "ab", want: "a", hedged: true},
		"four voters":                 {voters: "abc", want: "ab", hedged: true},
		"five voters":                 {voters: "abcd", want: "ab", hedged: true},
		"just before the deadline":    {voters: "ab", after: patience - 1, want: "a", hedged: true},
		"at the deadline":             {voters: "ab", after: patience, want: "ab"},
		"a second after the deadline": {voters: "abcd", after: patience + time.Second, want: "abcd"},
		"the entry is committed":      {voters: "ab", then: committed, after: time.Second},
		"a request has failed":        {voters: "ab", then: func(s *schedule) { s.of("a").has = position{} }, want: "ab"},
		"one of two has failed":       {voters: "abcd", then: func(s *schedule) { s.of("a").has = position{} }, want: "abc", hedged: true},
		"the nearest is far":          {voters: "ab", then: func(s *schedule) { s.of("a").usual = patience }, want: "ab"},
		"the previous release":        {voters: "ab", then: func(s *schedule) { s.of("z").canAsk = false }, want: "az", hedged: true},
		"a reader waits":              {voters: "ab", then: func(s *schedule) { s.of("b").askedFor = appended.Add(1) }, want: "ab"},
		"a reader has waited":         {voters: "ab", then: func(s *schedule) { s.of("b").askedFor = appended }, want: "a", hedged: true},
		"a reader awaits the commit":  {voters: "ab", then: func(s *schedule) { committed(s); s.of("a").askedFor = appended.Add(1) }, want: "a"},
		"an urgent entry":             {voters: "ab", then: func(s *schedule) { s.add(&raft.Log{Term: 2, Index: 12}, true) }, want: "abz"},
		"an urgent commit":            {voters: "ab", then: func(s *schedule) { committed(s); s.urgent = 11 }, want: "abz"},
		"an earlier urgent entry":     {voters: "ab", then: func(s *schedule) { s.urgent = 10 }, want: "a", hedged: true},
		"another term":                {voters: "ab", then: func(s *schedule) { s.add(&raft.Log{Term: 3, Index: 12}, false) }, want: "abz"},
		"almost a full batch":         {voters: "ab", then: func(s *schedule) { addCommands(s, batchEntries-2, 1) }, want: "a", hedged: true},
		"a full batch":                {voters: "ab", then: func(s *schedule) { addCommands(s, batchEntries-1, 1) }, want: "abz"},
		"a large entry":               {voters: "ab", then: func(s *schedule) { addCommands(s, 1, batchBytes) }, want: "abz"},
		"far behind":                  {voters: "ab", then: func(s *schedule) { s.of("z").has.entry = 3 }, want: "az", hedged: true},
	} {
		s := scheduleOf(c.voters)
		addCommands(s, 1, 1)
		if c.then != nil {
			c.then(s)
		}
		var due strings.Builder
		for _, id := range c.voters + "z" {
			if s.due(raft.ServerID(id), appended.Add(c.after)) {
				due.WriteRune(id)
			}
		}
		var want time.Time
		if c.hedged {
			want = appended.Add(patience)
		}
		if deadline := s.deadline(appended.Add(c.after)); due.String() != c.want || !deadline.Equal(want) {
			t.Errorf("%s: %q are due, with the deadline %v; want %q and %v", name, due.String(), deadline, c.want, want)
		}
	}
}

func TestAClearlyQuickerVoterIsPreferred(t *testing.T) {
	s := scheduleOf("ab")
	for range 100 {
		s.timed("a", 1400*time.Microsecond)
	}
	if s.voters[0] != "a" {
		t.Error("a small difference has changed the preference")
	}
	s.timed("a", 5*time.Millisecond)
	if s.voters[0] != "b" {
		t.Error("the slow voter is still preferred")
	}
}

func TestTheTailIsBoundedAndWithoutGaps(t *testing.T) {
	s := scheduleOf("ab")
	addCommands(s, 100, 1)
	if all := s.after(position{term: 2, entry: 110 - tailEntries}); len(all) != tailEntries || all[tailEntries-1].Index != 110 {
		t.Errorf("the tail has %d entries", len(all))
	}
	for _, p := range []position{{term: 2, entry: 109 - tailEntries}, {term: 2, entry: 110}, {term: 1, entry: 109}} {
		if entries := s.after(p); entries != nil {
			t.Errorf("%d entries follow %+v", len(entries), p)
		}
	}
	s.add(&raft.Log{Term: 2, Index: 111, Type: raft.LogConfiguration}, true)
	addCommands(s, 1, 1)
	if before, after := s.after(position{term: 2, entry: 110}), s.after(position{term: 2, entry: 111}); before != nil || len(after) != 1 {
		t.Errorf("%d entries from a configuration on, and %d after it; want 0 and 1", len(before), len(after))
	}
}

// A request that was held while its leader was deposed may have entries that the successor has replaced.
func TestASuccessorsCommitIsNotAnnounced(t *testing.T) {
	s, held := scheduleOf("ab"), position{2, 10, 9}
	if got := s.commitFor(held); got != 10 {
		t.Errorf("the commit index is %d, want 10", got)
	}
	s.add(&raft.Log{Term: 3, Index: 11}, true)
	s.last.commit = 11
	if got := s.commitFor(held); got != 9 {
		t.Errorf("the commit index is %d, want 9", got)
	}
}
