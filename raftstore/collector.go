package raftstore

import (
	"context"
	"fmt"
	"sync"
	"time"

	"innkeeper/raftstore/internal/fsm"
	"innkeeper/raftstore/internal/proposal"
)

// collector runs a proposal.Collector, which makes all decisions. Each entry in flight has a goroutine that waits for Raft.
type collector struct {
	store      *Store
	committing sync.WaitGroup // the entries in flight

	mu     sync.Mutex
	core   proposal.Collector
	closed bool
}

// commitOn says which goroutine waits for Raft. That wait cannot be canceled, and lasts as long as the disk hangs.
type commitOn bool

const (
	onCaller     commitOn = true  // saves two handoffs; this node's proposer uses it, because it can retry on another goroutine
	inBackground commitOn = false // for a caller that must return when its context ends, such as a handler that a link waits for
)

// submit commits records that have passed fsm.CheckRecords, and returns their outcomes.
func (c *collector) submit(ctx context.Context, records []byte, count int, on commitOn) proposal.Answer {
	if !c.store.IsLeader() {
		return proposal.Answer{Err: &NotLeaderError{Leader: c.store.Leader()}}
	}
	reply := make(chan proposal.Answer, 1)
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return proposal.Answer{Err: ErrClosed}
	}
	entries := c.core.Add(proposal.Request{Records: records, Count: count, Reply: reply})
	c.committing.Add(len(entries))
	c.mu.Unlock()
	for i, entry := range entries {
		if last := i == len(entries)-1; last && on == onCaller {
			c.commit(entry)
		} else {
			go c.commit(entry)
		}
	}
	select {
	case answer := <-reply:
		return answer
	case <-ctx.Done():
		return proposal.Answer{Err: fmt.Errorf("%w: %w", ErrUnknownOutcome, context.Cause(ctx))}
	}
}

// commit takes an entry through Raft, starts the entries that have waited for it, and answers its requests.
func (c *collector) commit(entry proposal.Entry) {
	defer c.committing.Done()
	outcome := c.apply(entry.Command())
	c.mu.Lock()
	answers, next := c.core.Finish(entry, outcome)
	c.committing.Add(len(next))
	c.mu.Unlock()
	for _, e := range next {
		go c.commit(e)
	}
	for i, request := range entry {
		request.Reply <- answers[i]
	}
}

func (c *collector) apply(command []byte) proposal.Answer {
	began := time.Now()
	result, err := c.store.applyFuture(command)
	if err != nil {
		return proposal.Answer{Err: err}
	}
	records, ok := result.([]fsm.RecordResult)
	if !ok {
		return proposal.Answer{Err: fmt.Errorf("%w: %v", ErrUnknownOutcome, result)}
	}
	c.store.stats.commits.observe(time.Since(began))
	return proposal.Answer{Records: records}
}

// close rejects the waiting requests and all later ones. The entries in flight still get their answers.
func (c *collector) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for _, request := range c.core.TakeWaiting() {
		request.Reply <- proposal.Answer{Err: ErrClosed}
	}
}
