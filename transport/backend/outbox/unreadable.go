package outbox

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	// maxSearchRows is the furthest that a search for unreadable rows looks into a partition.
	maxSearchRows = 2 * MaxBatchSize
	// recheckRows is how many unreadable rows are tried again in each sweepInterval.
	recheckRows = 32
)

// errUnreadable marks an error of a read that the values of a single row can cause, such as a failed conversion.
var errUnreadable = errors.New("PostgreSQL cannot return a row")

// unreadableRows are the rows of a partition that make PostgreSQL fail the query for a batch. They are skipped but not deleted, because
// the cause may be temporary, such as a function in a view. Each node finds them for itself.
type unreadableRows struct {
	faults    map[string]error // by ID
	search    int              // how many rows the next round examines; 0 while reads succeed
	rechecked time.Time
}

// widenSearch is called after a read has failed. It reports false if searching has not helped. The range doubles, because a plan that
// sorts the partition also evaluates rows behind the batch.
func (u *unreadableRows) widenSearch(batchRows int) bool {
	before := u.search
	u.search = min(max(2*before, batchRows), maxSearchRows)
	return u.search > before
}

// skipUnreadable adds the IDs of the unreadable rows to skip. It looks for further ones after a failed read, and for those that have been
// corrected or deleted.
func (p *partition) skipUnreadable(ctx context.Context, tx transaction, skip []string) ([]string, error) {
	u := &p.unreadable
	known := slices.Collect(maps.Keys(u.faults)) // in random order
	var suspects []string
	if len(known) > 0 && time.Since(u.rechecked) >= sweepInterval {
		suspects, u.rechecked = slices.Clone(known[:min(len(known), recheckRows)]), time.Now()
	}
	if room := checkpointCapacity(p.cfg.Partitions) - len(known); u.search > 0 && room > 0 {
		first, err := tx.list(ctx, slices.Concat(skip, known), u.search)
		if err != nil {
			return nil, err
		}
		suspects = append(suspects, first...)
	}
	if len(suspects) == 0 {
		return append(skip, known...), nil
	}
	found, err := tx.identify(ctx, suspects)
	if err != nil {
		return nil, err
	}
	for _, id := range suspects {
		switch fault := found.faults[id]; {
		case fault == nil:
			delete(u.faults, id)
		case fault != errNotTried:
			u.faults[id] = fault
			p.monitor.explain(obstacle{unreadableRow, p.number}, fmt.Sprintf("row %s cannot be read: %v", id, fault))
			p.warn(ctx, "an outbox row cannot be read; it is skipped until it is corrected or deleted", "partition", p.number, "id", id, "err", fault)
		}
	}
	if len(u.faults) == 0 {
		p.monitor.clear(p.number, unreadableRow)
	}
	return slices.AppendSeq(skip, maps.Keys(u.faults)), nil
}
