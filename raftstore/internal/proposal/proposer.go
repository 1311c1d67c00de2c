package proposal

import (
	"maps"
	"math"
	"slices"
	"time"

	"innkeeper/actor/std/backoff"
	"innkeeper/channel/event"
	"innkeeper/raftstore/internal/fsm"
)

// The delay between two attempts doubles from firstBackoff to maxBackoff.
const (
	firstBackoff = 10 * time.Millisecond
	maxBackoff   = 200 * time.Millisecond
)

// Log is what the owner's node knows about the partition log. It may lag behind the leader.
type Log interface {
	// Leader returns the leader's node ID, or "" if it is unknown.
	Leader() string
	// Epoch returns the current epoch of a partition, and false if there is no such partition.
	Epoch(part uint32) (uint64, bool)
	// LastRecord returns the number of the last record that was applied in the current epoch of a partition.
	LastRecord(part uint32) uint64
}

// Proposal is a transition and the callback for its outcome. This package only carries the callback, and never calls it.
type Proposal struct {
	event.Transition
	Done func(error)
}

// Outcome is how a proposal has ended.
type Outcome uint8

// After EpochOver and Closed, it is unknown whether the transition was applied.
const (
	Committed Outcome = iota
	EpochOver
	Closed
)

// Result is the outcome of some proposals. Every proposal is in exactly one result.
type Result struct {
	Proposals []Proposal
	Outcome   Outcome
}

// Attempt is one transmission of a batch.
type Attempt struct {
	Leader  string
	Records []byte
	Count   int // of the records
}

// Proposer is the owner's side. After each input, the caller asks for the Deadline, and calls TakeResults and Next when that has come.
type Proposer struct {
	log     Log
	timeout time.Duration // of an attempt

	queues  queues
	batch   *batch // nil if none is in flight
	results []Result
	retries uint64
}

// batch holds records until their outcomes are known. It alternates between an attempt and a backoff.
type batch struct {
	records  []record
	attempt  *Attempt      // nil during a backoff
	deadline time.Time     // the end of the attempt or of the backoff
	backoff  time.Duration // the latest one

	skipBackoff bool // the leader or the placement has changed since the latest attempt began
}

// NewProposer returns a Proposer that abandons an attempt after timeout.
func NewProposer(log Log, timeout time.Duration) *Proposer {
	return &Proposer{log: log, timeout: timeout, queues: queues{byPart: map[uint32]*queue{}}}
}

// Propose queues a proposal whose transition has passed fsm.CheckTransition.
func (p *Proposer) Propose(now time.Time, part uint32, epoch uint64, proposal Proposal) {
	q := p.queues.byPart[part]
	superseded := q != nil && epoch < q.epoch
	if superseded || epoch < p.currentEpoch(part) {
		p.finish([]Proposal{proposal}, EpochOver)
		return
	}
	if q == nil || epoch > q.epoch {
		p.finish(p.queues.dropBefore(part, epoch), EpochOver)
		p.queues.beginEpoch(part, epoch, p.log.LastRecord(part))
	}
	p.queues.add(now, part, proposal)
}

// Expedite makes the next batch leave without waiting for more transitions.
func (p *Proposer) Expedite() { p.queues.urgent = true }

// Deadline returns when TakeResults or Next will have work, which may be now or earlier. It is zero if they need another input first.
func (p *Proposer) Deadline(now time.Time) time.Time {
	switch b := p.batch; {
	case len(p.results) > 0:
		return now
	case b == nil:
		return p.queues.deadline(now)
	case b.attempt == nil && b.skipBackoff:
		return now
	default:
		return b.deadline
	}
}

// TakeResults returns the results that have arisen since its previous call, in order.
func (p *Proposer) TakeResults() []Result {
	results := p.results
	p.results = nil
	return results
}

// Next returns the attempt that is due, or nil. The caller sends it, and passes the response to Answer.
// Next also abandons an attempt that has timed out.
func (p *Proposer) Next(now time.Time) *Attempt {
	if p.batch == nil {
		records := p.queues.takeBatch(now)
		if len(records) == 0 {
			return nil
		}
		p.batch = &batch{records: records}
	}
	b := p.batch
	timedOut := b.attempt != nil && !now.Before(b.deadline)
	if timedOut {
		p.backOff(now)
	}
	backingOff := now.Before(b.deadline) && !b.skipBackoff
	if b.attempt != nil || backingOff {
		return nil
	}
	return p.beginAttempt(now)
}

// beginAttempt encodes the records whose epochs have not ended. Each one is the same in every attempt (invariant 2).
func (p *Proposer) beginAttempt(now time.Time) *Attempt {
	b := p.batch
	b.skipBackoff = false
	var live []record
	for _, r := range b.records {
		if r.epoch < p.currentEpoch(r.part) {
			p.finish(r.proposals, EpochOver)
		} else {
			live = append(live, r)
		}
	}
	b.records = live
	if len(live) == 0 {
		p.batch = nil
		return nil
	}
	leader := p.log.Leader()
	if leader == "" {
		p.backOff(now)
		return nil
	}
	b.attempt, b.deadline = &Attempt{Leader: leader, Count: len(live)}, now.Add(p.timeout)
	for _, r := range live {
		b.attempt.Records = r.body.AppendRecord(b.attempt.Records, r.part, r.epoch, r.number)
	}
	return b.attempt
}

// backOff ends an attempt whose outcome is unknown. The batch stays, because the log may or may not have its records.
func (p *Proposer) backOff(now time.Time) {
	b := p.batch
	b.backoff = backoff.Next(b.backoff, firstBackoff, maxBackoff)
	b.attempt, b.deadline = nil, now.Add(b.backoff)
	p.retries++
}

// Answer handles the response to an attempt, or the failure to get one.
func (p *Proposer) Answer(now time.Time, attempt *Attempt, answer Answer) {
	b := p.batch
	abandoned := b == nil || b.attempt != attempt
	if abandoned {
		return // outcomes are matched to records by position, and the current attempt may have other records
	}
	if answer.Err != nil || len(answer.Records) != len(b.records) {
		p.backOff(now)
		return
	}
	p.batch = nil
	for i, r := range b.records {
		p.settle(r, answer.Records[i])
	}
}

// settle handles the log's outcome for one record.
func (p *Proposer) settle(r record, result fsm.RecordResult) {
	switch result.Outcome {
	case fsm.OutcomeDone:
		p.finish(r.proposals, Committed)
	case fsm.OutcomeGap:
		// The log lacks an earlier record, which the invariants rule out unless it has lost committed entries. It has not applied this
		// record, and would reject every retry, so the transitions get a new record that continues the log's numbers.
		if !p.queues.putBack(r, result.Last) {
			p.finish(r.proposals, EpochOver)
		}
	default: // fsm.OutcomeEpochOver, which also applies to the proposals that are queued behind the record
		p.finish(r.proposals, EpochOver)
		p.finish(p.queues.dropBefore(r.part, r.epoch+1), EpochOver)
	}
}

// LeaderChanged ends a backoff. It also abandons an attempt at a former leader, which may never answer.
func (p *Proposer) LeaderChanged(now time.Time) {
	b := p.batch
	if b == nil {
		return
	}
	b.skipBackoff = true
	leader := p.log.Leader()
	replaced := b.attempt != nil && leader != "" && leader != b.attempt.Leader
	if replaced {
		p.backOff(now) // only ends the attempt, because skipBackoff is set
	}
}

// PlacementChanged ends a backoff, and the queued proposals whose epochs are over. Those in the batch end with its answer or its next attempt.
func (p *Proposer) PlacementChanged() {
	for _, part := range slices.Sorted(maps.Keys(p.queues.byPart)) {
		p.finish(p.queues.dropBefore(part, p.currentEpoch(part)), EpochOver)
	}
	if p.batch != nil {
		p.batch.skipBackoff = true
	}
}

// Close ends all proposals. The caller must not propose afterward.
func (p *Proposer) Close() {
	if p.batch != nil {
		for _, r := range p.batch.records {
			p.finish(r.proposals, Closed)
		}
	}
	for _, part := range slices.Sorted(maps.Keys(p.queues.byPart)) {
		p.finish(p.queues.byPart[part].proposals, Closed)
	}
	p.batch, p.queues = nil, queues{}
}

// Retries returns how many attempts have failed, or could not begin for lack of a leader.
func (p *Proposer) Retries() uint64 { return p.retries }

// currentEpoch returns the epoch of a partition. If the partition does not exist, all its epochs count as over.
func (p *Proposer) currentEpoch(part uint32) uint64 {
	if epoch, exists := p.log.Epoch(part); exists {
		return epoch
	}
	return math.MaxUint64
}

func (p *Proposer) finish(proposals []Proposal, outcome Outcome) {
	if len(proposals) > 0 {
		p.results = append(p.results, Result{proposals, outcome})
	}
}
