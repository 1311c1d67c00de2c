package cluster

import (
	"context"
	"time"

	"innkeeper/actor/std/tick"
)

const (
	coordinatorTick = 100 * time.Millisecond
	aloneTick       = 250 * time.Millisecond // likewise without other nodes
	// The timeouts of a leadership check, a commit and a change of the Raft configuration.
	verifyFor, commitFor, serverFor = 2 * time.Second, 5 * time.Second, 5 * time.Second
	// retryAfter is the pause after one of the latter two has failed.
	retryAfter = 250 * time.Millisecond
)

// leaderLoop is the event loop that the coordinator and its parts run on. One goroutine owns all of their state and never blocks.
type leaderLoop struct {
	*env
	term uint64      // in which this node leads; 0 if it does not
	done chan func() // continuations of background work
}

// background runs work on another goroutine, and then the function that it returns on the loop.
func (l *leaderLoop) background(timeout time.Duration, work func(context.Context) func()) {
	l.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(l.ctx, timeout)
		defer cancel()
		fn := work(ctx)
		select {
		case l.done <- fn:
		case <-l.ctx.Done():
		}
	})
}

// coordinator makes the leader's decisions, and is idle on a follower. It answers the members' requests (grants.go) and commits changes
// of membership and placement (decide.go). Its parts detect failures, move partitions, configure Raft and remove former members.
type coordinator struct {
	*leaderLoop
	self      *localMember
	directory directory
	requests  chan memberRequest

	history  memberHistory
	liveness *livenessTracker
	mover    *mover
	raft     *raftConfigurator
	pruner   *pruner

	selfCheck *selfCheck

	busy     struct{ barrier, verify, commit bool }
	retryAt  time.Time // of the barrier
	cordoned []string  // as of the latest plan

	termState
}

// termState is what the coordinator forgets when its term ends.
type termState struct {
	ready       bool                     // the view shows everything that was committed before this term
	early       []memberRequest          // arrived before that
	renewals    []memberRequest          // wait for the next leadership check
	leaving     map[Peer][]memberRequest // wait for the commit of the sender's death
	withdrawing map[Peer]bool            // members that want to hand over their partitions
	ending      map[Peer]bool            // members that the commit in progress declares dead or replaces
	cold        coldWatch
	settled     uint64 // the version of the view for which there was nothing to plan
}

func newCoordinator(e *env, self *localMember, dir directory) *coordinator {
	loop, history, liveness := &leaderLoop{env: e, done: make(chan func(), 8)}, memberHistory{}, &livenessTracker{env: e}
	c := &coordinator{
		leaderLoop: loop, self: self, directory: dir, requests: make(chan memberRequest, 64), history: history, liveness: liveness,
		mover:  &mover{leaderLoop: loop},
		raft:   &raftConfigurator{leaderLoop: loop, liveness: liveness, history: history},
		pruner: &pruner{leaderLoop: loop, history: history},

		selfCheck: &selfCheck{leaderLoop: loop, liveness: liveness},
	}
	c.endTerm()
	return c
}

func (c *coordinator) run() {
	// Without other nodes there is no failure to detect. The period stays below LeaseMargin, or the pause would count as a stall.
	ticker, slow := tick.Every(coordinatorTick), tick.Every(max(coordinatorTick, min(aloneTick, c.cfg.LeaseMargin/2)))
	var ticks <-chan time.Time
	for {
		c.step()
		if c.term == 0 {
			ticks = nil // a new leader is woken by the reconciler
		} else if ticks == nil && c.ready && len(c.liveness.joiners) == 0 && alone(c.env) {
			ticks = slow.Next()
		} else if ticks == nil {
			ticks = ticker.Next()
		}
		select {
		case <-c.ctx.Done():
			return
		case r := <-c.requests:
			for c.receive(r); len(c.requests) > 0; {
				c.receive(<-c.requests)
			}
		case fn := <-c.done:
			fn()
		case <-c.wake.coordinator:
		case <-ticks:
			c.raft.due, ticks = true, nil
		}
	}
}

// step starts whatever is due.
func (c *coordinator) step() {
	// The clock is read once. If the machine slept between two readings, the second would count that time against the members.
	now, log := c.cfg.Boottime(), c.cfg.Log
	c.liveness.advance(log.View(), now)
	c.history.observe(log.View(), now)
	c.selfCheck.resetIfHeard(log.View())
	leads := log.IsLeader()
	term := log.Term() // read second, so at worst it is another leader's term, which the barrier detects
	if !leads || term != c.term {
		if c.term != 0 {
			c.endTerm()
		}
		if !leads || log.View().ClusterID == "" {
			return
		}
		c.term, c.liveness.since = term, now
	}
	if !c.ready {
		c.barrier()
		return
	}
	c.verify()
	c.decide(now)
	c.raft.changeServers()
	c.raft.tendRegions(c.self.placementView, now, !c.busy.commit)
}

// endTerm refers all waiting requests to the next leader, and resets the state of the term.
func (c *coordinator) endTerm() {
	waiting := append(c.renewals, c.early...)
	for _, requests := range c.leaving {
		waiting = append(waiting, requests...)
	}
	for _, r := range waiting {
		r.reply <- c.notLeader()
	}
	c.term, c.termState = 0, termState{leaving: map[Peer][]memberRequest{}, withdrawing: map[Peer]bool{}}
	c.liveness.reset()
	c.mover.replan()
	c.raft.strangers = nil
}

// barrier commits an empty change, after which the view shows everything that earlier leaders committed. With an older view, a boot
// that is dead already could be granted a lease.
func (c *coordinator) barrier() {
	if c.busy.barrier || c.busy.commit || time.Now().Before(c.retryAt) {
		return
	}
	c.busy.barrier = true
	term, log := c.term, c.cfg.Log
	c.background(commitFor, func(ctx context.Context) func() {
		err := log.Commit(ctx, MembershipChange{IfVersion: log.View().Version, TimeMs: time.Now().UnixMilli()})
		return func() {
			c.busy.barrier = false
			switch {
			case term != c.term || c.ready:
			case err == nil:
				c.becomeReady()
			case err != ErrConflict:
				c.retryAt = time.Now().Add(retryAfter)
			}
		}
	})
}

func (c *coordinator) becomeReady() {
	c.ready, c.raft.due = true, true
	if view := c.cfg.Log.View(); c.cold.old == nil {
		recovery := c.self.recovery()
		c.cold = newColdWatch(view, c.me, recovery.recovering && recovery.coldMs == view.ColdMs)
	}
	early := c.early
	c.early = nil
	for _, r := range early {
		c.receive(r)
	}
}
