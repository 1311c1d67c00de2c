package outbox

import (
	"context"
	"fmt"
	"time"
)

// batch is the rows of one round, and the memory that is reserved for them.
type batch struct {
	*partition
	rows []row
	more bool // further rows may be waiting

	reserved int
	free     func() // nil without a reservation
}

// largeRow is a first row that is waiting for memory.
type largeRow struct {
	size  int
	until time.Time // then the table is read again, because the row may be gone
}

// read fills the batch with the first rows that fit into the window, or else with one large row. It reads none while too many rows
// have to be skipped, or if there is no memory for the first row.
func (b *batch) read(ctx context.Context, tx transaction, skip []string) error {
	maxRows := min(b.window.rows, checkpointCapacity(b.cfg.Partitions)-len(skip))
	if maxRows <= 0 {
		b.more = true
		b.monitor.explain(obstacle{blockedRow, b.number}, fmt.Sprintf("partition %d has stopped, because %d rows cannot be deleted or read", b.number, len(skip)))
		return nil
	}
	// PostgreSQL has to convert a large row to measure it, so it is not asked again for each attempt to get the memory.
	if time.Now().Before(b.large.until) && !b.reserve(b.large.size) {
		b.more = true
		return nil
	}
	b.large = largeRow{}
	// The smallest batches need no reservation, because the number of connections bounds them.
	if b.window.bytes > minWindowBytes && !b.reserve(b.window.bytes) {
		b.window.bytes = minWindowBytes
	}
	if b.window.measured == 0 {
		if err := b.readSmall(ctx, tx, skip, maxRows); err != nil || len(b.rows) > 0 || !b.more {
			return err
		}
	}
	return b.readMeasured(ctx, tx, skip, maxRows)
}

func (b *batch) readSmall(ctx context.Context, tx transaction, skip []string, maxRows int) error {
	began, limit := time.Now(), min(maxRows, b.window.bytes/smallRowBytes)
	rows, foundLarge, err := tx.readSmall(ctx, skip, limit)
	if foundLarge {
		b.window.measured = measuredReads
	}
	b.rows, b.more = rows, foundLarge || len(rows) == limit
	b.window.transferred(len(rows)*smallRowBytes, time.Since(began), len(rows) == limit && limit < maxRows)
	return err
}

func (b *batch) readMeasured(ctx context.Context, tx transaction, skip []string, maxRows int) (err error) {
	began := time.Now()
	b.window.measured, b.more = b.window.measured-1, false
	if b.rows, err = tx.read(ctx, skip, maxRows, b.window.bytes); err != nil || len(b.rows) == 0 {
		return err
	}
	last, bytes := &b.rows[len(b.rows)-1], 0
	for i := range b.rows {
		if !b.rows[i].unread {
			bytes += b.rows[i].size
		}
		if b.rows[i].size > smallRowBytes {
			b.window.measured = measuredReads
		}
	}
	b.window.transferred(bytes, time.Since(began), last.unread && bytes > 0)
	b.more = last.unread || len(b.rows) == maxRows
	switch {
	case !last.unread || last.oversized():
	case len(b.rows) > 1:
		b.rows = b.rows[:len(b.rows)-1]
	case b.reserve(last.size):
		return tx.load(ctx, last, &b.window)
	default:
		b.rows, b.large = nil, largeRow{last.size, time.Now().Add(stallAfter / 2)}
		b.monitor.explain(obstacle{noMemory, b.number}, fmt.Sprintf("the node has no memory for the %d bytes of row %s", last.size, last.id))
	}
	return nil
}

// reserve raises the reservation to bytes. If it fails, nothing is reserved.
func (b *batch) reserve(bytes int) bool {
	if b.free != nil && b.reserved >= bytes {
		return true
	}
	b.release()
	if b.free = b.memory.reserve(b.cfg.App, bytes); b.free != nil {
		b.reserved = bytes
		b.monitor.bytes.Add(int64(bytes))
	}
	return b.free != nil
}

func (b *batch) release() {
	if b.free != nil {
		b.free()
		b.monitor.bytes.Add(-int64(b.reserved))
		b.free = nil
	}
}
