package cluster

import (
	"cmp"
	"slices"
	"time"
)

// votersMax is how many servers have a vote at most.
const votersMax = 5

const (
	// awayFor is how long a node that was stopped in order keeps its vote, unless the vote is needed: a restart is shorter.
	awayFor = 45 * time.Second
	// exitsSettle is how long after the latest node began to leave, or left, votes that are needed may be taken. When all
	// nodes are told to stop within that time, all keep their votes, and any majority of them can start the cluster again.
	exitsSettle = 3 * time.Second
)

// role is what the leader knows about the future of a server.
type role uint8

const (
	roleUnknown role = iota // crashed, silent or no member: its vote is nobody's to take
	roleStaying
	roleGoing // runs, and was told to stop
	roleLeft  // was stopped in order, or is dead and another node has its address
)

// roleOf is the role of a server by what is committed. A leader believes in those that stay or go only while it hears from them.
func roleOf(view *View, s Server) role {
	switch m, known := view.Member(s.ID); {
	case !known:
	case m.Left(), m.State == Dead && s.Addr == nowhere(s.ID): // see addressSteps
		return roleLeft
	case m.State == Alive:
		return roleStaying
	case m.State == Leaving:
		return roleGoing
	}
	return roleUnknown
}

// seat is a server of the log as voteStep sees it. Times are of the leader's boottime clock.
type seat struct {
	Server
	role   role
	since  time.Duration // when the leader learned of the role
	joined time.Duration // when it learned of the node
	leads  bool
	// unwanted is set for a server that should not vote because of its failure domain.
	unwanted bool
}

// voteStep gives the next change of votes, if one is due. Raft changes one server at a time.
//
// Let h be twice the number of staying voters less the number of all voters. How many staying voters may fail before the
// majority is lost grows with every second step of h, always at an odd number of voters. Giving a vote to a staying server
// and taking one from any other both raise h by one. So no step ever lowers that tolerance, and an odd number of voters is
// left only when two steps are possible.
//
// The vote of a server that left can be taken when it stayed away for awayFor, or when another node joined since, which then
// probably replaces it. When several left and no other may fail, exitsSettle is enough: a crash in the meantime would cost the
// majority. When the exit of servers that are about to leave would cost it, their votes can be taken as well, and that of any
// server that left. A crashed server keeps its vote: its disk may be needed.
func voteStep(servers []seat, now time.Duration) (serverStep, bool) {
	var voters, running, staying int
	var spares, left, going []seat
	var told, joined time.Duration // when the latest server began to leave, and when the latest one that stays joined
	for _, s := range servers {
		if s.role == roleStaying {
			joined = max(joined, s.joined)
		}
		if s.role == roleGoing {
			told = max(told, s.since)
		}
		if !s.Voter {
			if s.role == roleStaying && !s.unwanted {
				spares = append(spares, s)
			}
			continue
		}
		voters++
		switch s.role {
		case roleStaying:
			staying++
			running++
		case roleGoing:
			going = append(going, s)
			running++
		case roleLeft:
			left = append(left, s)
		}
	}
	for _, list := range [][]seat{spares, left, going} {
		slices.SortFunc(list, func(a, b seat) int { return cmp.Or(cmp.Compare(a.since, b.since), cmp.Compare(a.ID, b.ID)) })
	}
	needed := len(going) > 0 && staying+len(spares) > 0 && staying < majority(voters) && now-told >= exitsSettle
	if !needed {
		// An even number of voters is the middle of such a change.
		scarce := len(going) == 0 && staying <= majority(voters) && len(left) > voters%2 &&
			now-left[len(left)-1].since >= exitsSettle
		going = nil
		left = slices.DeleteFunc(left, func(s seat) bool {
			return !scarce && now-s.since < awayFor && joined <= s.since
		})
	}
	takable := len(left) + len(going)
	possible := takable + min(len(spares), max(0, votersMax-voters+takable))
	if possible == 0 || voters%2 == 1 && possible < 2 {
		return serverStep{}, false
	}
	switch {
	case len(spares) > 0 && voters < votersMax && (voters%2 == 0 || len(left) == 0) && running+1 >= majority(voters+1):
		return serverStep{actPromote, spares[0].ID, spares[0].Addr}, true
	case len(left) > 0 && running >= majority(voters-1):
		return serverStep{actRemove, left[0].ID, ""}, true
	case len(going) > 0 && running-1 >= majority(voters-1):
		next := going[0]
		if next.leads && len(going) > 1 {
			next = going[1] // the leader has to hand over first; the others may not wait for that
		}
		return serverStep{actDemote, next.ID, ""}, true
	}
	return serverStep{}, false
}

// founders are the servers that a cluster of the given nodes begins with: the lowest ids, an odd number, votersMax at most.
func founders(nodes []Server) []Server {
	sorted := slices.SortedFunc(slices.Values(nodes), func(a, b Server) int { return cmp.Compare(a.ID, b.ID) })
	n := min(len(sorted), votersMax)
	if n%2 == 0 {
		n--
	}
	sorted = sorted[:max(n, 0)]
	for i := range sorted {
		sorted[i].Voter = true
	}
	return sorted
}

// memberHistory records when this node learned of each member and of its current state. It is kept across terms.
type memberHistory map[string]memberRecord

type memberRecord struct {
	boot          string
	state         MemberState
	since, joined time.Duration
}

// observe applies a view.
func (c memberHistory) observe(view *View, now time.Duration) {
	known := map[string]bool{}
	for _, m := range view.Members {
		known[m.Node] = true
		was, ok := c[m.Node]
		if !ok {
			was.joined = now
		}
		if !ok || was.state != m.State || was.boot != m.Boot {
			c[m.Node] = memberRecord{m.Boot, m.State, now, was.joined}
		}
	}
	for node := range c {
		if !known[node] {
			delete(c, node)
		}
	}
}
