package proposal

import (
	"time"

	"innkeeper/channel/event"
	"innkeeper/raftstore/internal/fsm"
)

const (
	// batchBytes is the size at which a batch is full.
	batchBytes = 64 << 10

	// ShareDelay is how long a transition that no client awaits may wait to share the commit of an urgent one.
	ShareDelay = 50 * time.Millisecond
	// ShareWindow is how recent the last urgent batch must be for that wait. On a quieter node, no other one is likely to follow in time.
	ShareWindow = 500 * time.Millisecond
	// urgentCount is how many transitions of one partition are worth a commit of their own.
	urgentCount = 64
)

// queues holds the proposals that are not in a record yet, and decides when they become a batch.
type queues struct {
	byPart map[uint32]*queue
	ready  []uint32 // the partitions that have had proposals since their last record, in order of arrival

	urgent     bool      // the next batch must not wait
	lastUrgent time.Time // when the last urgent batch was taken
	shareUntil time.Time // when the oldest proposal has waited for ShareDelay; zero while nothing is queued
}

// queue holds the proposals of one partition under one epoch.
type queue struct {
	epoch      uint64
	lastRecord uint64 // the number of the last record that was made
	proposals  []Proposal
	ready      bool // the partition is in queues.ready
}

// record is the unit that the log applies atomically and at most once.
type record struct {
	part          uint32
	epoch, number uint64
	body          fsm.RecordBody
	proposals     []Proposal
}

// beginEpoch makes the next record of a partition follow lastRecord in an epoch. The partition must have no proposals.
func (s *queues) beginEpoch(part uint32, epoch, lastRecord uint64) {
	q := s.byPart[part]
	if q == nil {
		q = &queue{}
		s.byPart[part] = q
	}
	q.epoch, q.lastRecord = epoch, lastRecord
}

// add appends a proposal to the queue of a partition whose epoch has begun.
func (s *queues) add(now time.Time, part uint32, p Proposal) {
	q := s.byPart[part]
	q.proposals = append(q.proposals, p)
	s.markReady(part)
	clientWaits := p.Kind == event.Occupied || p.Kind == event.MemberAdded
	if clientWaits || len(q.proposals) >= urgentCount {
		s.urgent = true
	}
	if s.shareUntil.IsZero() {
		s.shareUntil = now.Add(ShareDelay)
	}
}

// putBack returns the proposals of a record to the front of their queue, whose next record will follow lastRecord. It returns false if the
// queue has moved to another epoch.
func (s *queues) putBack(r record, lastRecord uint64) bool {
	q := s.byPart[r.part]
	if q.epoch != r.epoch {
		return false
	}
	q.lastRecord, q.proposals = lastRecord, append(r.proposals, q.proposals...)
	s.markReady(r.part)
	s.urgent = true
	return true
}

// dropBefore removes and returns the proposals of a partition if they are from an earlier epoch.
func (s *queues) dropBefore(part uint32, epoch uint64) (dropped []Proposal) {
	if q := s.byPart[part]; q != nil && q.epoch < epoch {
		dropped, q.proposals = q.proposals, nil
	}
	return dropped
}

func (s *queues) markReady(part uint32) {
	if q := s.byPart[part]; !q.ready {
		q.ready = true
		s.ready = append(s.ready, part)
	}
}

// deadline returns when the next batch is due, or zero if nothing is queued.
func (s *queues) deadline(now time.Time) time.Time {
	if len(s.ready) == 0 {
		return time.Time{}
	}
	if quiet := now.Sub(s.lastUrgent) > ShareWindow; quiet || s.urgent {
		return now
	}
	return s.shareUntil
}

// takeBatch returns the records of the next batch, if that is due. A partition has at most one of them (invariant 3), because proposals only
// remain in its queue when the batch is full.
func (s *queues) takeBatch(now time.Time) (records []record) {
	if s.deadline(now).After(now) {
		return nil
	}
	for space := batchBytes; len(s.ready) > 0 && space > 0; {
		part := s.ready[0]
		q := s.byPart[part]
		s.ready, q.ready = s.ready[1:], false
		if len(q.proposals) == 0 {
			continue // its epoch has ended
		}
		r := q.takeRecord(part, space)
		records = append(records, r)
		space -= r.body.Size()
		if len(q.proposals) > 0 {
			s.markReady(part)
		}
	}
	if len(records) > 0 && s.urgent {
		s.urgent, s.lastUrgent = len(s.ready) > 0, now // the urgent proposal may be among those that remain
	}
	if len(s.ready) == 0 {
		s.shareUntil = time.Time{}
	}
	return records
}

// takeRecord moves the oldest proposals into the next record, until that has at least space bytes.
func (q *queue) takeRecord(part uint32, space int) record {
	q.lastRecord++
	r := record{part: part, epoch: q.epoch, number: q.lastRecord}
	n := 0
	for ; n < len(q.proposals) && r.body.Size() < space; n++ {
		r.body.Add(&q.proposals[n].Transition)
	}
	r.proposals, q.proposals = q.proposals[:n:n], q.proposals[n:]
	if len(q.proposals) == 0 {
		q.proposals = nil // so that the array is freed with the record
	}
	return r
}
