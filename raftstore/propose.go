package raftstore

import (
	"context"
	"fmt"

	"innkeeper/channel/event"
	"innkeeper/raftstore/internal/fsm"
	"innkeeper/raftstore/internal/proposal"
)

// Propose queues a transition of a channel in part, which this node owns under epoch. It never blocks. The transitions of a partition are
// applied in the order in which they were proposed, and at most once; package internal/proposal explains why.
//
// done is called exactly once, on another goroutine, and must not block. Its argument is one of:
//
//   - nil: a quorum has stored t, and the leader has applied it. A follower's own reads may not show it yet.
//   - ErrEpochOver or ErrClosed: the epoch has ended or the store has stopped first. t may or may not have been applied.
//   - ErrInvalid: t is malformed.
//
// The queue has no limit of its own, because each channel has only a few transitions in progress.
func (c *Channels) Propose(part uint32, epoch uint64, t event.Transition, done func(error)) {
	c.proposer.propose(part, epoch, t, done)
}

// Expedite sends the proposed transitions without delay. On a busy node, those that no client waits for are otherwise held for some
// milliseconds, so that they can share a commit.
func (c *Channels) Expedite() { c.proposer.expedite() }

// HandleForward answers a request from another node's Forwarder. A refusal, such as that of a node which is not the leader, is part of the
// response. An error means that the request is malformed. The caller must not modify payload, even after the call.
func (s *Store) HandleForward(ctx context.Context, payload []byte) ([]byte, error) {
	kind, body, err := splitForward(payload)
	if err != nil {
		return nil, fmt.Errorf("forwarded request: %w: %w", ErrInvalid, err)
	}
	switch kind {
	case forwardIndex:
		view, err := s.confirmedView(ctx)
		if err != nil {
			return appendRefusal(nil, err), nil
		}
		return s.answerIndex(view), nil
	case forwardWaiting:
		return s.forwardedWaiting(string(body)), nil
	case forwardReport:
		return s.reportTo(string(body)).Append([]byte{statusReport}), nil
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
	ctx, cancel := context.WithTimeout(ctx, s.config.ApplyTimeout)
	defer cancel()
	answer := s.channels.collector.submit(ctx, body, count, inBackground)
	if answer.Err != nil {
		return appendRefusal(nil, answer.Err), nil
	}
	return appendVerdicts(nil, answer.Records), nil
}

// send takes an attempt of this node's proposer to the leader. If that is this node, the call can outlast ctx; see collector.submit.
func (c *Channels) send(ctx context.Context, a *proposal.Attempt) proposal.Answer {
	config := &c.store.config
	if a.Leader == config.NodeID {
		return c.collector.submit(ctx, a.Records, a.Count, onCaller)
	}
	if config.Forward == nil {
		return proposal.Answer{Err: &NotLeaderError{Leader: a.Leader}}
	}
	payload := append(make([]byte, 0, 2+len(a.Records)), forwardRecords, forwardVersion)
	response, err := config.Forward.Forward(ctx, a.Leader, append(payload, a.Records...))
	if err != nil {
		return proposal.Answer{Err: err}
	}
	records, err := decodeAnswer(response)
	return proposal.Answer{Records: records, Err: err}
}

// appliedLog implements proposal.Log.
type appliedLog struct{ store *Store }

func (l appliedLog) Leader() string { return l.store.Leader() }

func (l appliedLog) Epoch(part uint32) (uint64, bool) {
	slots := l.store.View().Table.Slots
	if int(part) >= len(slots) {
		return 0, false
	}
	return slots[part].Epoch, true
}

func (l appliedLog) LastRecord(part uint32) uint64 {
	return locked(l.store, func(s *fsm.State) uint64 { return s.LastRecord(part) })
}
