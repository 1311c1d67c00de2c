package raftstore

import (
	"context"
	"sync"
	"time"

	"innkeeper/actor/std/stack"
	"innkeeper/actor/turn"
	"innkeeper/channel/event"
	"innkeeper/raftstore/internal/fsm"
	"innkeeper/raftstore/internal/proposal"
)

// turnProposals is the most callbacks that are called in a turn (see package turn). A turn must be short, because other goroutines
// leave work to it.
const turnProposals = 16

// proposer runs a proposal.Proposer, which makes all decisions. It has no permanent goroutine. When the core's deadline has come, one
// goroutine becomes the driver: it reports the results, and then sends the next attempt itself. It stops being the driver while it sends,
// because the leader may never answer. Another goroutine can then report results, or send the retry.
type proposer struct {
	store   *Store
	running sync.WaitGroup // the driver and the goroutines that are sending

	mu            sync.Mutex
	core          *proposal.Proposer
	driving       bool // there is a driver, which will check the deadline before it stops
	timer         *time.Timer
	timerAt       time.Time // zero if the timer is not set
	cancelAttempt context.CancelFunc
	closed        bool
}

// WithTurns returns a Config whose Store calls the callbacks of Propose in a turn, so that a channel continues on the same goroutine.
func WithTurns(c Config, turns *turn.Turns) Config {
	c.turns = turns
	return c
}

var outcomeErrors = [...]error{proposal.Committed: nil, proposal.EpochOver: ErrEpochOver, proposal.Closed: ErrClosed}

func newProposer(s *Store) *proposer {
	return &proposer{store: s, core: proposal.NewProposer(appliedLog{s}, s.config.ApplyTimeout), cancelAttempt: func() {}}
}

func (p *proposer) propose(part uint32, epoch uint64, t event.Transition, done func(error)) {
	stats := &p.store.stats
	stats.proposed.Add(1)
	if err := fsm.CheckTransition(part, &t); err != nil {
		p.refuse(done, err)
		return
	}
	accepted := p.input(func(now time.Time) {
		stats.pending.Add(1)
		p.core.Propose(now, part, epoch, proposal.Proposal{Transition: t, Done: done})
	})
	if !accepted {
		go done(ErrClosed) // the store no longer waits for goroutines
	}
}

// refuse calls done on another goroutine, because the caller of Propose may hold a lock that done takes.
func (p *proposer) refuse(done func(error), err error) {
	p.store.stats.refused.Add(1)
	p.store.spawnLoop(func() { done(err) })
}

func (p *proposer) expedite()      { p.input(func(time.Time) { p.core.Expedite() }) }
func (p *proposer) leaderChanged() { p.input(p.core.LeaderChanged) }

// placementChanged must follow each change of the epochs. The core reads them while mu is held, so either it sees the change when it gets
// a proposal, or this call finds that proposal in its queue.
func (p *proposer) placementChanged() { p.input(func(time.Time) { p.core.PlacementChanged() }) }

// closeWithStore waits until the store stops. It then reports ErrClosed for the remaining proposals, and waits for the goroutines.
func (p *proposer) closeWithStore() {
	<-p.store.ctx.Done()
	p.input(func(time.Time) {
		p.core.Close()
		p.closed = true
	})
	p.running.Wait()
}

// input calls the core, and makes sure that a driver follows at its new deadline. It returns false if the proposer is closed.
func (p *proposer) input(call func(now time.Time)) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	now := time.Now()
	call(now)
	p.schedule(now)
	return true
}

// schedule starts a driver if the deadline has come, and otherwise sets the timer. mu is held.
func (p *proposer) schedule(now time.Time) {
	if p.driving {
		return
	}
	deadline := p.core.Deadline(now)
	if due := !deadline.IsZero() && !deadline.After(now); !due {
		p.setTimer(now, deadline)
		return
	}
	p.setTimer(now, time.Time{})
	p.driving = true
	p.running.Go(p.drive)
}

// setTimer replaces the timer. A zero deadline only stops it. mu is held.
func (p *proposer) setTimer(now, deadline time.Time) {
	if deadline.Equal(p.timerAt) {
		return
	}
	if p.timer != nil {
		p.timer.Stop()
	}
	p.timer, p.timerAt = nil, deadline
	if !deadline.IsZero() {
		p.timer = time.AfterFunc(deadline.Sub(now), p.onTimer)
	}
}

// onTimer makes the timer's goroutine the driver, unless there is one.
func (p *proposer) onTimer() {
	p.mu.Lock()
	if p.driving || p.closed {
		p.mu.Unlock()
		return
	}
	p.driving = true
	p.running.Add(1)
	p.mu.Unlock()
	defer p.running.Done()
	p.drive()
}

// drive reports results and sends attempts until nothing is due, or another goroutine has become the driver.
func (p *proposer) drive() {
	stack.Grow()
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		if results := p.core.TakeResults(); len(results) > 0 {
			p.mu.Unlock()
			p.report(results)
			p.mu.Lock()
			continue
		}
		now := time.Now()
		attempt := p.core.Next(now)
		p.store.stats.retries.Store(p.core.Retries())

		// The attempt may hang, so its timeout and other inputs must be able to start another driver.
		p.driving = false
		p.schedule(now)
		if attempt == nil {
			return
		}
		answer := p.sendUnlocked(attempt)
		p.core.Answer(time.Now(), attempt, answer)

		// If another goroutine has become the driver meanwhile, it reports the results of this answer.
		if p.driving {
			return
		}
		p.driving = true
	}
}

// sendUnlocked releases mu while it waits for the answer. It first cancels the previous attempt, whose answer the core would ignore.
func (p *proposer) sendUnlocked(attempt *proposal.Attempt) proposal.Answer {
	ctx, cancel := context.WithTimeout(p.store.ctx, p.store.config.ApplyTimeout) // a forwarded request carries this timeout
	defer cancel()
	p.cancelAttempt()
	p.cancelAttempt = cancel
	p.mu.Unlock()
	defer p.mu.Lock()
	return p.store.channels.send(ctx, attempt)
}

// report calls the callbacks. Only the driver does that, so they are called in order.
func (p *proposer) report(results []proposal.Result) {
	stats, turns := &p.store.stats, p.store.config.turns
	count := 0
	for _, r := range results {
		count += len(r.Proposals)
	}
	stats.pending.Add(-int64(count))
	if count <= turnProposals {
		turns.Begin()
		defer turns.End()
	}
	for _, r := range results {
		if r.Outcome != proposal.Committed {
			stats.refused.Add(uint64(len(r.Proposals)))
		}
		for i := range r.Proposals {
			r.Proposals[i].Done(outcomeErrors[r.Outcome])
		}
	}
}
