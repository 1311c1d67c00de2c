package leadership

// The number of checks without progress after which a leader counts as stalled. Counting checks instead of time ignores a period in which the
// process did not run.
const (
	stalledAfter = 5
	// stalledAfterOutage applies if too few voters have responded at some point to form a quorum without the leader. The library waits
	// for up to 10.24 s before it sends entries to a follower that has failed.
	stalledAfterOutage = 11
	// stalledAfterIfApplying applies while the state machine works on one batch, which would take a successor just as long.
	stalledAfterIfApplying = 30
)

// leaderProgress changes whenever a leader completes a write.
type leaderProgress struct{ term, applied, succeeded uint64 }

// leaderSample is the state of a leader at one check.
type leaderSample struct {
	progress  leaderProgress
	lastIndex uint64
	waiting   bool // a write is incomplete, or the latest one has failed
	writing   bool // to the local disk, which has its own watchdog
	applying  bool
	voters    int               // including this node
	answered  map[string]uint64 // the last index of each other voter that has answered a ping since the previous check
}

func (s leaderSample) quorum() int { return s.voters/2 + 1 }

// replaceable reports whether another node could win an election. If that needs this node's vote, it needs this node's whole log.
func (s leaderSample) replaceable() bool {
	for _, index := range s.answered {
		if index >= s.lastIndex {
			return true
		}
	}
	return len(s.answered) >= s.quorum()
}

// stallPolicy decides whether a leader has a quorum but commits nothing. It has no side effects.
type stallPolicy struct {
	suspect  bool // writes have been waiting since the previous check
	progress leaderProgress
	goal     uint64            // the leader's last index when the wait began
	reached  map[string]uint64 // how close each follower has come to goal; nil before the first ping
	checks   int               // without progress, and without an explanation
	outage   bool              // see stalledAfterOutage
}

// observe returns whether the followers have to be pinged before the next check, and whether the leader is stalled.
func (p *stallPolicy) observe(s leaderSample) (ping, stalled bool) {
	if !s.waiting || !p.suspect || s.progress != p.progress {
		*p = stallPolicy{suspect: s.waiting, progress: s.progress, goal: s.lastIndex}
		return false, false
	}
	if p.reached == nil {
		p.reached = map[string]uint64{}
		return true, false
	}
	for voter, index := range s.answered {
		before, known := p.reached[voter]
		p.reached[voter] = max(before, min(index, p.goal))
		if known && p.reached[voter] > before { // it is catching up
			p.checks = 0
		}
	}
	p.outage = p.outage || len(s.answered) < s.quorum()
	switch {
	case len(s.answered)+1 < s.quorum(): // another leader would wait for the same followers
		p.checks = 0
	case !s.writing:
		p.checks++
	}
	switch {
	case s.applying:
		return true, p.checks >= stalledAfterIfApplying
	case p.outage:
		return true, p.checks >= stalledAfterOutage
	}
	return true, p.checks >= stalledAfter
}
