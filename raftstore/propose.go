package raftstore

import (
	"context"
	"fmt"

	"innkeeper/channel/event"
	"innkeeper/cluster/protocol"
	"innkeeper/raftstore/internal/fsm"
)

// Propose notes t for a channel of part, as the owner of epoch. It never waits. done is called exactly once, later,
// from a goroutine of this store, and must not block: with nil when t is committed (or the channel was in that state
// already), with ErrEpochOver when the epoch ended first, ErrInvalid when t cannot be accepted, ErrClosed when the
// store stopped. The transitions of a partition are taken in the order proposed.
//
// Committed means: in the log of a majority, and applied on the leader. This node's own View and Occupied may lag
// behind by a moment when it does not lead.
//
// What waits is kept in memory without a bound of its own: callers have few transitions per channel under way.
func (c *Channels) Propose(part uint32, epoch uint64, t event.Transition, done func(error)) {
	if t.Kind.HasUser() && !c.store.levels.Active(protocol.MemberEvents) { // an older leader would reject the whole batch
		c.proposer.refuse(done, fmt.Errorf("%w: member and region events require feature level %d", ErrInvalid, protocol.MemberEvents.Level()))
		return
	}
	if !c.store.levels.Active(protocol.EventDepartures) { // raising the level for this would rule out a rollback with the first vacated
		t.Left = event.Departure{}
	}
	c.proposer.propose(part, epoch, t, done)
}

// Expedite sends the proposed transitions without delay. On a busy node, those that no client waits for are otherwise held for some
// milliseconds, so that they can share a commit.
func (c *Channels) Expedite() { c.proposer.expedite() }

// HandleForward answers what another node's Forwarder carried here. A node that does not lead answers who does, as far
// as it knows, in the payload it returns; the error is for payloads that no version of this room has sent. The payload
// is kept for a while after the return: do not write to it.
func (s *Store) HandleForward(ctx context.Context, payload []byte) ([]byte, error) {
	kind, body, err := splitForward(payload)
	if err != nil {
		return nil, fmt.Errorf("forwarded request: %w: %w", ErrInvalid, err)
	}
	switch kind {
	case forwardNewest, forwardIndex:
		view, err := s.confirmedView(ctx)
		if err != nil {
			return appendRefusal(nil, err), nil
		}
		if kind == forwardNewest {
			return appendNewest(nil, view.LastSeq), nil
		}
		return appendNewest(nil, view.Index), nil
	case forwardReport:
		return s.reportTo(string(body)).append(nil), nil
	case forwardWake:
		return s.workers.forwardedWake(ctx, body)
	case forwardTable:
		return s.tables.forwarded(ctx, body)
	case forwardInit:
		if _, err := s.apply(ctx, body); err != nil {
			return appendRefusal(nil, err), nil
		}
		return appendVerdicts(nil, nil), nil
	}
	if len(body) > fsm.MaxRecordBytes {
		return nil, fmt.Errorf("forwarded records: %w: %d bytes", ErrInvalid, len(body))
	}
	count, err := fsm.CheckRecords(body)
	if err != nil {
		return nil, fmt.Errorf("forwarded records: %w: %w", ErrInvalid, err)
	}
	verdicts, err := s.channels.submit(ctx, body, count)
	if err != nil {
		return appendRefusal(nil, err), nil
	}
	return appendVerdicts(nil, verdicts), nil
}

// submit is the leader's side, for local and forwarded records.
func (c *Channels) submit(ctx context.Context, records []byte, count int) ([]fsm.RecordResult, error) {
	if !c.store.IsLeader() {
		return nil, &NotLeaderError{Leader: c.store.Leader()}
	}
	ctx, cancel := context.WithTimeout(ctx, c.store.config.ApplyTimeout)
	defer cancel()
	return c.collector.submit(ctx, records, count)
}

// send takes a batch of this node to the leader.
func (c *Channels) send(ctx context.Context, leader string, records []byte, count int) ([]fsm.RecordResult, error) {
	if leader == c.store.config.NodeID {
		return c.submit(ctx, records, count)
	}
	if c.store.config.Forward == nil {
		return nil, &NotLeaderError{Leader: leader}
	}
	ctx, cancel := context.WithTimeout(ctx, c.store.config.ApplyTimeout)
	defer cancel()
	payload := append(make([]byte, 0, 2+len(records)), forwardRecords, forwardVersion)
	answer, err := c.store.config.Forward.Forward(ctx, leader, append(payload, records...))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	return decodeAnswer(answer)
}

// epoch is the current epoch of part as applied here.
func (c *Channels) epoch(part uint32) (uint64, bool) {
	slots := c.store.View().Table.Slots
	if int(part) >= len(slots) {
		return 0, false
	}
	return slots[part].Epoch, true
}

// taken is the number of the last record of the present epoch of part as applied here.
func (c *Channels) taken(part uint32) uint64 {
	return locked(c.store, func(s *fsm.State) uint64 { return s.LastRecord(part) })
}
