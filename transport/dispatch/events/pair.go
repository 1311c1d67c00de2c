package events

import (
	"math"
	"slices"
	"sync"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/health"
	"innkeeper/transport/dispatch/internal/runner"
)

const (
	// overtakeAfter is how long an event waits for a failing one of the other rule while the receiver works. It exceeds the longest backoff,
	// so that the failing event is retried first after an outage.
	overtakeAfter = health.RetryMax + 10*time.Second
	// freshFailure is how long a failure shows that an outage has not ended.
	freshFailure = time.Second
)

// pair orders the events of a state rule and a member rule that have one receiver; see dispatch.Rule.Receiver. Each rule keeps its own queue,
// cursor and parked set, so the failures of one cannot use up the limits of the other. A pair only tells each rule which events the other
// has yet to deliver. Nothing of it is stored, because a new leader's queues fill it again.
type pair struct {
	mu      sync.Mutex
	sides   [2]side
	failing *failureRun // nil if the receiver has accepted a request since its last failure
}

// failureRun is a period in which the receiver has accepted no request of either rule. Until it ends, it may be an outage.
type failureRun struct{ began, ended time.Time }

// side is one rule of a pair. The goroutine of that rule calls its methods.
type side struct {
	pair  *pair
	other *side

	partner *runner.Worker // the other rule; nil if the receiver has none
	waits   bool           // for a change of the other side, which then wakes this rule

	position uint64          // heads covers the events up to here
	heads    map[string]head // of the channels with undelivered events
	stalled  *failureRun     // contains the first failure since the rule's last accepted request; nil if there is none
	failedAt time.Time
}

// head is the first undelivered event of a channel.
type head struct {
	seq      uint64
	failed   *failureRun // contains its first failure; nil if there is none
	rejected bool
}

// turn says which events of a channel a rule may send.
type turn struct {
	upTo       uint64    // the highest seq that is in order
	rejected   bool      // the receiver has rejected the event that precedes the others
	overtakeAt time.Time // when the others may be sent too; zero if that is not known yet
	unproven   bool      // the other rule is failing, but nothing shows that the receiver works
}

type pairKey struct{ app, receiver string }

// join returns the side of a rule whose session begins, or nil if the rule shares no receiver.
func (t *term) join(rule *dispatch.Rule) *side {
	if rule.Receiver == "" {
		return nil
	}
	created := &pair{}
	created.sides = [2]side{{pair: created, other: &created.sides[1]}, {pair: created, other: &created.sides[0]}}
	stored, _ := t.pairs.LoadOrStore(pairKey{rule.App, rule.Receiver}, created)
	p := stored.(*pair)
	s := &p.sides[0]
	if rule.Source == dispatch.SourceChannelMembers {
		s = s.other
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s.position, s.heads, s.stalled = 0, map[string]head{}, nil
	return s
}

// partnerOf returns the other rule of a receiver, or nil.
func (t *term) partnerOf(rule *dispatch.Rule) *runner.Worker {
	for _, w := range t.runtime.Workers(rule.App) {
		if w.Rule.Receiver == rule.Receiver && w.Rule.Source != rule.Source {
			return w
		}
	}
	return nil
}

// leave ends the waits for a rule that was removed. remaining are the rules of its app.
func (t *term) leave(rule *dispatch.Rule, remaining []*runner.Worker) {
	if rule.Receiver == "" {
		return
	}
	if i := slices.IndexFunc(remaining, func(w *runner.Worker) bool { return w.Rule.Receiver == rule.Receiver }); i >= 0 {
		remaining[i].Wake()
	} else {
		t.pairs.Delete(pairKey{rule.App, rule.Receiver})
	}
}

// setPartner names the current version of the other rule. That is woken, because it may not have run in this term.
func (s *side) setPartner(w *runner.Worker) {
	s.pair.mu.Lock()
	defer s.pair.mu.Unlock()
	if w != nil && w != s.partner {
		w.Wake()
	}
	s.partner = w
}

// changed wakes the other rule if it waits. The pair is locked.
func (s *side) changed() {
	if s.other.waits && s.partner != nil {
		s.other.waits = false
		s.partner.Wake()
	}
}

// setPosition records that all undelivered events up to a seq have been passed to setHead.
func (s *side) setPosition(seq uint64) {
	s.pair.mu.Lock()
	defer s.pair.mu.Unlock()
	if seq != s.position {
		s.position = seq
		s.changed()
	}
}

// setHead records the first undelivered event of a channel. seq is 0 if there is none.
func (s *side) setHead(now time.Time, channel string, seq uint64, failed, rejected bool) {
	s.pair.mu.Lock()
	defer s.pair.mu.Unlock()
	before, h := s.heads[channel], head{seq: seq, rejected: failed && rejected}
	if failed && before.seq == seq && before.failed != nil {
		h.failed = before.failed
	} else if failed {
		h.failed = s.pair.failure(now)
	}
	if seq == 0 {
		delete(s.heads, channel)
	} else {
		s.heads[channel] = h
	}
	if h != before {
		s.changed()
	}
}

// failure returns the current run of failures, and begins one if necessary.
func (p *pair) failure(now time.Time) *failureRun {
	if p.failing == nil {
		p.failing = &failureRun{began: now}
	}
	return p.failing
}

// record takes the result of a request.
func (s *side) record(now, sentAt time.Time, err error) {
	p := s.pair
	p.mu.Lock()
	defer p.mu.Unlock()
	defer s.changed()
	if err != nil {
		s.failedAt = now
		if run := p.failure(now); s.stalled == nil {
			s.stalled = run
		}
		return
	}
	s.stalled = nil
	if p.failing != nil && !sentAt.Before(p.failing.began) { // an earlier request may precede an outage
		p.failing.ended, p.failing = now, nil
	}
}

// turn returns what the rule may send of a channel. Its events end at the seq last, and have been out of turn since heldSince.
func (s *side) turn(channel string, last uint64, heldSince time.Time) turn {
	s.pair.mu.Lock()
	defer s.pair.mu.Unlock()
	if s.partner == nil {
		return turn{upTo: math.MaxUint64}
	}
	other, filter := s.other, s.partner.Rule.Channels
	h, queued := other.heads[channel]
	t := turn{upTo: other.position, rejected: h.rejected}
	if queued {
		t.upTo = min(t.upTo, h.seq)
	}
	if t.upTo >= last {
		return turn{upTo: math.MaxUint64}
	}
	if neverShared := !queued && filter != nil && channel != totalOrder && !filter.MatchString(channel); neverShared {
		return turn{upTo: math.MaxUint64}
	}
	s.waits = true
	// Without a new failure, the other rule is only working through the backlog of an outage.
	if run := h.failed; run != nil && !run.ended.IsZero() && other.failedAt.After(run.ended) {
		t.overtakeAt = run.ended.Add(overtakeAfter)
	}
	// A rule that delivers nothing may take minutes to try this channel, or may have stopped reading.
	if run := other.stalled; run != nil && !run.ended.IsZero() {
		t.overtakeAt = health.Sooner(t.overtakeAt, health.Later(run.ended, heldSince).Add(overtakeAfter))
	}
	t.unproven = t.overtakeAt.IsZero() && s.pair.failing != nil && (h.failed != nil || other.stalled != nil)
	return t
}

// probeAt returns when one event may go out of turn to find out whether the receiver works, or zero. The wait begins no sooner than
// after. If possible, it ends directly after a failure of the other rule, because during an outage the event then fails too, and keeps its place.
func (s *side) probeAt(now, after time.Time) time.Time {
	s.pair.mu.Lock()
	defer s.pair.mu.Unlock()
	if s.pair.failing == nil {
		return time.Time{}
	}
	earliest := health.Later(s.pair.failing.began, after).Add(overtakeAfter)
	if failedAt := s.other.failedAt; !failedAt.Before(earliest) && now.Sub(failedAt) < freshFailure {
		return failedAt
	}
	return earliest.Add(overtakeAfter)
}
