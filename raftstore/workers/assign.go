package workers

import (
	"cmp"
	"slices"
)

// assign gives waiting channels to workers, oldest first, until no channel, no capacity or no quota is left.
func (s *State) assign(g *group, nowMs int64) {
	s.applyDueTerms(g, nowMs) // an occupied event can precede the leader's command for a deadline
	for s.assignNext(g, nowMs) {
	}
}

// assignNext assigns the first waiting channel, if that is possible.
func (s *State) assignNext(g *group, nowMs int64) bool {
	t, w := g.next(nowMs)
	if w == nil {
		return false
	}
	g.leavePhase(t)
	g.noteAssignment(t, w)
	t.Token = s.next()
	t.Changed, t.Session, t.AssignedMs = s.last, w.Session, nowMs
	s.hold(w, t)
	s.begin(g, t, nowMs)
	g.enterPhase(t, runningPhase(t.Phase.final()))
	w.chooseProbe()
	s.touch(w)
	return true
}

// precedes orders waiting channels for unreliable workers, and below level 11 for all. Channels whose jobs keep failing go last, so
// that they do not take every place.
func (t *task) precedes(other *task) bool {
	if t.Rank != other.Rank {
		return t.Rank < other.Rank
	}
	return t.turnMs() < other.turnMs()
}

// next returns the first channel among those that a worker can take, and that worker. Both are nil if there is none.
func (g *group) next(nowMs int64) (t *task, w *worker) {
	if g.exhausted() != "" {
		return nil, nil
	}
	if g.ordersByAge() {
		if t, w = g.oldest(nowMs); w != nil {
			return t, w
		}
	}
	for _, q := range [...]taskQueue{g.finals, g.followUps, g.waiting, g.seeking} {
		if len(q) == 0 || t != nil && !q[0].precedes(t) {
			continue
		}
		if chosen := g.choose(q[0], nowMs); chosen != nil {
			t, w = q[0], chosen
		}
	}
	return t, w
}

// choose returns the best worker for a channel, or nil if none can take it. Failing workers get only trials while the channel has a
// healthy alternative. Otherwise, other channels are as likely to be the cause, and a few bad ones must not stop this one.
//
// If b workers fail every job, and a job takes f to fail, a new working channel reaches a working worker with spare capacity within
// 2^b s + 2(b+1)(f + 0.25 s). Unless the group triesFailingWorkers, it can also wait for a trial. TestWorkingChannelGetsAFreePlace checks
// the bound for up to three such workers, and up to 40 channels that have been failing for five minutes.
func (g *group) choose(t *task, nowMs int64) (best *worker) {
	kind := t.kind()
	trialsOnly := g.hasHealthyWorker(t)
	for _, w := range g.workers {
		switch {
		case !w.accepts(kind) || w.tasks.Len() >= w.Capacity:
		case trialsOnly && w.failing() && !w.awaitsTrial():
		case best == nil || g.compareWorkers(t, w, best, nowMs) < 0:
			best = w
		}
	}
	repeatsFailure := best != nil && slices.Contains(t.Tried, best.Session)
	if repeatsFailure && t.Phase == Waiting && t.Rank == rankSeeking && g.hasUntriedWorker(t) {
		return nil // it would miss that worker's next free place
	}
	return best
}

// triesFailingWorkers reports whether a channel goes to a failing worker when no healthy one is promising. Where the handler reads
// messages, each failure uses one of a question's few attempts, so its channel waits for a healthy worker or a trial instead. The
// same applies if w, one of the workers concerned, limits the attempts of its jobs.
func (g *group) triesFailingWorkers(w *worker) bool {
	return g.assignsFairly() && !g.Reads && w.MaxAttempts == 0
}

// rankSeeking is the rank of a channel that has failed, but may work on a worker that it has not tried.
const rankSeeking = 1

// rankAfterFailure puts a channel behind those that have not failed. Once it has tried every worker, each failure moves it further back.
func (g *group) rankAfterFailure(t *task) int {
	if g.hasUntriedWorker(t) {
		return rankSeeking
	}
	return rankSeeking + t.Failures
}

// hasUntriedWorker reports whether a worker on which the channel has not failed has a free place, or may have one soon. A probe either
// fails and leaves its place, or ends within provenAfter.
func (g *group) hasUntriedWorker(t *task) bool {
	return slices.ContainsFunc(g.workers, func(w *worker) bool {
		available := w.tasks.Len() < w.Capacity || w.Probe != 0
		eligible := g.triesFailingWorkers(w) || !w.failing()
		return available && eligible && w.accepts(t.kind()) && !slices.Contains(t.Tried, w.Session)
	})
}

func (w *worker) accepts(kind runKind) bool {
	capable := kind == ordinaryRun || kind == finalRun && w.FinalRun || kind == followUp && w.finishes()
	return capable && !w.Draining
}

// compareWorkers is negative if a suits the channel better than b. Ordinarily, that is the one that uses the smaller share of its
// capacity, and the channel's previous worker is the last resort. After a failure, evidence that a worker works counts more than load.
func (g *group) compareWorkers(t *task, a, b *worker, nowMs int64) int {
	load := cmp.Compare(int64(a.tasks.Len())*int64(b.Capacity), int64(b.tasks.Len())*int64(a.Capacity))
	if len(t.Tried) == 0 {
		return cmp.Or(falseFirst(a.Session == t.Session, b.Session == t.Session), load)
	}
	tried := cmp.Compare(slices.Index(t.Tried, a.Session), slices.Index(t.Tried, b.Session))
	if g.triesFailingWorkers(a) && tried != 0 { // a worker that counts as failing because of other channels may be the only one that works
		return tried
	}
	return cmp.Or(
		falseFirst(a.failing(), b.failing()),
		tried,
		cmp.Compare(len(a.Strikes), len(b.Strikes)),
		falseFirst(!a.established(nowMs), !b.established(nowMs)),
		load,
	)
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

func (s *State) hold(w *worker, t *task) {
	if s.held == nil {
		s.held = map[uint64]*task{}
	}
	s.held[t.Token], t.worker, t.element = t, w, w.tasks.PushBack(t)
	w.retimed = max(w.retimed, t.notes().Retimed)
}

// retry ends the backoffs and pauses that are due.
func (g *group) retry(nowMs int64) {
	for len(g.backoff) > 0 && g.backoff[0].RetryMs <= nowMs {
		g.endBackoff(g.backoff[0])
	}
	for _, w := range g.workers {
		w.advance(nowMs)
	}
}

// retryFailed ends the backoffs of the channels whose jobs have failed, because a new worker may have the fix.
func (g *group) retryFailed() {
	for _, t := range slices.Clone(g.backoff) {
		if len(t.Tried) > 0 {
			g.endBackoff(t)
		}
	}
}

func (g *group) endBackoff(t *task) {
	g.leavePhase(t)
	g.enterPhase(t, waitingPhase(t.Phase.final()))
}
