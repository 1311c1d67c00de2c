package cluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"innkeeper/cluster/ring"
)

const (
	// prepareFor is how long a batch of moves waits for whole copies, and for all members to show that they follow. Then
	// it goes on without: what is missing is fetched, or waited for, by the new owner.
	prepareFor = 5 * time.Second
	// rebalanceAttempts is how often a batch waits that long if its moves only improve the balance. Such moves also wait for idle links,
	// because a partition is unavailable while it moves, which takes seconds on saturated ones.
	rebalanceAttempts = 12
	// settleFor is how long the next batch waits for this one's partitions to be served.
	settleFor = 2 * time.Second
	// readyPoll is how often a node looks whether what it was asked for is so.
	readyPoll = 5 * time.Millisecond
	// questionMax bounds the partitions of one question.
	questionMax = 1 << 16
)

// MoveObserver is an Observer that takes part in planned moves. Without one, copies are not waited for. Its methods may be
// called from any goroutine and must not block.
type MoveObserver interface {
	// Prepared says whether a move of a partition, owned here under this epoch, would find all that is needed with the
	// node it goes to. It is true when there is nothing to prepare.
	Prepared(part uint32, epoch uint64, to string) bool
	// Opened says whether a partition is served here under this epoch or a later one, or is none of this node's business.
	Opened(part uint32, epoch uint64) bool
}

// batch is some moves that are under way together.
type batch struct {
	moves   []move
	changes []ring.Change
	version uint64 // of the view that they were planned on
	urgent  bool   // some partition, in this batch or a later one, has an owner that must give it up
}

// nextBatch takes the first moves there are; nil for none.
func nextBatch(view *View) *batch {
	list, changes := moves(view)
	if len(list) == 0 {
		return nil
	}
	n := min(len(list), moveBatch(len(view.Table.Slots)))
	candidates := view.candidates(view.Members)
	urgent := slices.ContainsFunc(list, func(m move) bool { return !slices.Contains(candidates, m.from) })
	return &batch{list[:n], changes[:n], view.Version, urgent}
}

// mover carries out planned moves in batches. Each batch is prepared, committed and served before the next one begins.
type mover struct {
	*leaderLoop
	busy     bool
	prepared *batch // ready to be committed
	balanced uint64 // the version of the view for which there was nothing to move
	timeouts int    // consecutive preparations that were not complete in time
}

// replan discards what was planned on the current view.
func (m *mover) replan() { m.prepared, m.balanced = nil, 0 }

// next returns a batch that is ready to be committed, or starts to prepare one. A change of the view discards a prepared batch.
func (m *mover) next(view *View) *batch {
	b := m.prepared
	m.prepared = nil
	switch {
	case b != nil && b.version == view.Version:
		return b
	case m.busy || m.balanced == view.Version:
		return nil
	}
	if b = nextBatch(view); b == nil {
		m.balanced = view.Version
		return nil
	}
	questions := map[string]*question{}
	for _, p := range view.live() {
		questions[p.Node] = &question{version: view.Version}
	}
	for _, one := range b.moves {
		questions[one.from].parts = append(questions[one.from].parts, asked{one.part, one.epoch, one.to})
	}
	m.await(prepareFor, questions, b)
	return nil
}

// committed delays the next batch until the new owners serve this one.
func (m *mover) committed(b *batch) {
	questions := map[string]*question{}
	for _, one := range b.moves {
		if questions[one.to] == nil {
			questions[one.to] = &question{version: b.version + 1, opened: true}
		}
		questions[one.to].parts = append(questions[one.to].parts, asked{part: one.part, epoch: one.epoch + 1})
	}
	m.count.partitionsMoved.Add(uint64(len(b.moves)))
	m.await(settleFor, questions, nil)
}

// await waits in the background for the answers or the timeout. The batch then, which may be nil, is prepared afterwards.
func (m *mover) await(timeout time.Duration, questions map[string]*question, then *batch) {
	m.busy = true
	term := m.term
	m.background(timeout, func(ctx context.Context) func() {
		progress{m.env}.awaitAll(ctx, questions)
		if then != nil && !then.urgent {
			awaitIdleLinks(ctx, slices.Sorted(maps.Keys(questions)), m.links.Congestion.QueueDelay)
		}
		late := ctx.Err() != nil
		return func() {
			if m.busy = false; term != m.term || then == nil {
				return
			}
			if !late {
				m.timeouts = 0
			} else if m.timeouts++; !then.urgent && m.timeouts < rebalanceAttempts {
				return
			}
			m.prepared = then
		}
	})
}
