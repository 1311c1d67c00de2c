package outbox

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"innkeeper/actor/std/backoff"
)

const (
	// A round starts no command after roundTime, so that its transaction stays short. commandTime bounds the last command.
	roundTime   = 2 * time.Second
	commandTime = 10 * time.Second

	minBackoff, maxBackoff = 20 * time.Millisecond, 5 * time.Second
	// contendedPoll replaces a longer poll interval while another node has the lock, because that node may fail.
	contendedPoll = 500 * time.Millisecond
	// The holder of a lock is examined after it has been unavailable for suspectAfter, and then every examineInterval.
	suspectAfter, examineInterval = 5 * time.Second, time.Second
	// sweepInterval is how often a node compares the checkpoint with the table, and spends up to sweepTime on deleting its rows.
	sweepInterval, sweepTime = 5 * time.Second, 250 * time.Millisecond
)

// outcome is the result of a round.
type outcome int

const (
	drained     outcome = iota // no rows are waiting
	advanced                   // more rows may be waiting
	blocked                    // rows are waiting, and none could be executed
	unavailable                // the node is not ready, or another session has the lock
)

// partition is the loop of one partition.
type partition struct {
	*consumer
	number      int
	window      window
	large       largeRow
	checkpoints checkpointStore
	unreadable  unreadableRows

	stalled   string    // the ID of the row that was last retried; it runs alone, so that later rows do not keep overtaking it
	swept     time.Time // see sweepInterval
	examineAt time.Time // zero unless another session has the lock
}

func newPartition(c *consumer, number int) *partition {
	return &partition{
		consumer: c, number: number, window: newWindow(c.cfg.BatchSize),
		checkpoints: checkpointStore{host: &c.host, key: CheckpointKey(c.cfg.App, c.cfg.ID, number)},
		unreadable:  unreadableRows{faults: map[string]error{}},
	}
}

func (p *partition) run(ctx context.Context) {
	defer p.monitor.failures.Delete(p)
	var failingSince time.Time
	for delay := time.Duration(0); ctx.Err() == nil; {
		result, err := p.round(ctx)
		if err == nil {
			p.monitor.failures.Delete(p)
			failingSince = time.Time{}
		} else {
			p.warn(ctx, "cannot read or delete outbox rows; retrying", "table", p.cfg.Table, "err", err)
			// The link may have become slow, or the database may have been replaced.
			p.window.bytes, p.swept, result = minWindowBytes, time.Time{}, blocked
			if failingSince.IsZero() {
				failingSince = time.Now()
			} else if time.Since(failingSince) >= failingAfter {
				p.monitor.failures.Store(p, err.Error())
			}
		}
		switch result {
		case drained:
			delay, p.window.bytes = 0, minWindowBytes
			pause(ctx, p.cfg.PollInterval, p.wake[p.number])
		case advanced:
			delay = 0
		case blocked:
			delay = backoff.Next(delay, minBackoff, maxBackoff)
			pause(ctx, delay, nil)
		case unavailable:
			pause(ctx, min(p.cfg.PollInterval, contendedPoll), p.wake[p.number])
		}
	}
}

// round executes rows in one transaction.
func (p *partition) round(ctx context.Context) (outcome, error) {
	if !p.host.Ready() {
		p.monitor.explain(obstacle{notReady, p.number}, "the node is not ready")
		return unavailable, nil
	}
	tx, err := p.store.lock(ctx, p.number)
	if err != nil {
		return 0, err
	} else if tx == nil {
		p.examineHolder(ctx)
		return unavailable, nil
	}
	p.examineAt = time.Time{}
	p.monitor.clear(p.number, notReady, lockedElsewhere)

	marks := p.checkpoints.load()
	leftover, err := p.sweep(ctx, tx, marks)
	if err != nil {
		tx.abort()
		return 0, err
	}
	done, result, err := p.executeBatch(ctx, tx, marks)
	if err != nil {
		tx.abort()
		if errors.Is(err, errUnreadable) && p.unreadable.widenSearch(p.window.rows) {
			return advanced, nil
		}
		return 0, err
	}
	return result, p.finish(ctx, tx, marks, done, leftover)
}

// examineHolder takes the lock from a frozen node, and reports any other session that keeps it.
func (p *partition) examineHolder(ctx context.Context) {
	if p.examineAt.IsZero() {
		p.examineAt = time.Now().Add(suspectAfter)
	}
	if time.Now().Before(p.examineAt) {
		return
	}
	p.examineAt = time.Now().Add(examineInterval)
	holder, err := p.store.evict(ctx, p.number)
	if err != nil {
		p.warn(ctx, "cannot examine or end the session that holds the lock of an outbox partition", "partition", p.number, "err", err)
	}
	if holder != "" {
		p.monitor.explain(obstacle{lockedElsewhere, p.number}, fmt.Sprintf("%s keeps the lock of partition %d", holder, p.number))
	}
}

// sweep removes the marks of rows that are gone or were replaced. It returns the executed rows whose deletion should be tried again.
func (p *partition) sweep(ctx context.Context, tx transaction, marks checkpoint) (leftover []string, err error) {
	if len(marks) == 0 {
		p.monitor.clear(p.number, undeletedRow)
	}
	if len(marks) == 0 || time.Since(p.swept) < sweepInterval {
		return nil, nil
	}
	current, err := tx.identify(ctx, slices.Collect(maps.Keys(marks)))
	if err != nil {
		return nil, err
	}
	p.swept = time.Now()
	for id, m := range marks {
		if r := current.rows[id]; r != nil && m.appliesTo(r) {
			marks[id] = m.of(r) // so that successive changes do not add up
		} else if current.faults[id] == nil {
			delete(marks, id)
		}
	}
	return marks.done(), nil
}

// executeBatch reads and executes the next rows, and returns those that are done.
func (p *partition) executeBatch(ctx context.Context, tx transaction, marks checkpoint) (done []row, _ outcome, _ error) {
	b := batch{partition: p}
	defer b.release()
	skip, err := p.skipUnreadable(ctx, tx, marks.done())
	if err != nil {
		return nil, 0, err
	}
	if err := b.read(ctx, tx, skip); err != nil {
		return nil, 0, err
	}
	p.unreadable.search = 0
	switch {
	case len(b.rows) == 0 && b.more:
		return nil, blocked, nil
	case len(b.rows) == 0:
		p.monitor.clear(p.number, blockedRow, noMemory)
		return nil, drained, nil
	}
	locked, err := tx.confirm(ctx)
	if err != nil {
		return nil, 0, err
	}
	began, before := time.Now(), marks[b.rows[0].id]
	done = p.execute(ctx, b.rows, marks, locked)
	p.window.executed(len(b.rows), len(done), time.Since(began))
	switch {
	case len(done) == 0 && marks[b.rows[0].id] == before:
		return nil, blocked, nil
	case len(done) < len(b.rows) || b.more:
		return done, advanced, nil
	}
	p.monitor.clear(p.number, blockedRow, noMemory)
	return done, drained, nil
}

// finish deletes the rows that are done, and ends the transaction. Those that may still be in the table enter the checkpoint.
func (p *partition) finish(ctx context.Context, tx transaction, marks checkpoint, done []row, leftover []string) error {
	kept, skipped, err := p.delete(tx, done, leftover)
	if err != nil {
		tx.abort()
	} else {
		for i := range done {
			if kept[done[i].id] {
				marks.markDone(&done[i])
			}
		}
		for id, r := range skipped {
			marks[id] = marks[id].of(r)
		}
		p.save(ctx, marks) // before the next holder of the lock reads it
		err = tx.commit()
	}
	if err != nil {
		if p.checkpoints.refresh() { // The lock is lost, and its next holder may have written the checkpoint.
			marks = p.checkpoints.load()
		}
		for i := range done {
			marks.markDone(&done[i])
		}
		p.save(ctx, marks)
		return err
	}
	for i := range done {
		if !kept[done[i].id] {
			p.monitor.count(done[i].discarded)
		}
	}
	for _, id := range leftover {
		if !kept[id] {
			p.monitor.count(marks[id].Discarded)
			p.swept = time.Time{} // The next round removes the mark.
		}
	}
	return nil
}

// delete returns the IDs of the rows that the database has kept, and deletion.skipped. Leftovers are deleted separately, because they
// will probably fail again.
func (p *partition) delete(tx transaction, done []row, leftover []string) (kept map[string]bool, skipped map[string]*row, _ error) {
	ids := make([]string, len(done))
	for i := range done {
		ids[i] = done[i].id
	}
	kept, skipped = map[string]bool{}, map[string]*row{}
	for _, group := range []struct {
		ids      []string
		patience time.Duration
	}{{ids, roundTime}, {leftover, sweepTime}} {
		d, err := tx.delete(group.ids, group.patience)
		if err != nil {
			return nil, nil, err
		}
		maps.Copy(skipped, d.skipped)
		for _, id := range d.kept {
			kept[id] = true
		}
		if len(d.kept) > 0 {
			p.monitor.explain(obstacle{undeletedRow, p.number}, fmt.Sprintf("row %s was executed, but cannot be deleted: %v", d.kept[0], d.reason))
			p.warn(context.Background(), "executed outbox rows cannot be deleted; they are skipped until they can",
				"partition", p.number, "id", d.kept[0], "rows", len(d.kept), "err", d.reason)
		}
	}
	return kept, skipped, nil
}

func (p *partition) save(ctx context.Context, marks checkpoint) {
	if err := p.checkpoints.save(ctx, marks); err != nil {
		p.warn(ctx, "cannot store the checkpoint of an outbox partition; another node may repeat its rows", "partition", p.number, "err", err)
	}
}
