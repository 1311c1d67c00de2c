package tenancy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"innkeeper/actor/std/parallel"
	"innkeeper/actor/std/plural"
	"innkeeper/cluster/tables"
)

// Store is one kind of state that apps own.
type Store struct {
	// Name is shown in exports, and in the progress of a removal.
	Name string
	// Remove deletes the app's part. It runs on the leader, and again after any error or change of leader, so it must be idempotent.
	Remove func(context.Context, Removal) error
	// Read yields the app's part, and stops at the first error of yield.
	Read func(ctx context.Context, app string, yield func(Item) error) error
	// Measure is optional, for stores that know their size without reading their items.
	Measure func(ctx context.Context, app string) (items, bytes int64, err error)
}

// Removal is the removal of one incarnation.
type Removal struct {
	App string
	// Incarnation is the app's number if all members label messages with it, and otherwise 0.
	Incarnation int
	// EndMs is the cluster time after the app's last activity. It separates the incarnations only if Incarnation is 0.
	EndMs int64
	// Fence fails if the removal has ended. A former leader may continue after the next incarnation has begun, so a store first reads what
	// it will delete, then calls Fence, and then deletes only what it has read.
	Fence func() error
}

// concurrentDeletes is how many rows are deleted at a time, so that they share commits.
const concurrentDeletes = 64

// DeleteRows deletes rows that have just been read. A row that has changed since then stays, and causes an error.
func (r Removal) DeleteRows(ctx context.Context, log tables.Log, table string, rows []tables.Row) error {
	if err := r.Fence(); err != nil {
		return err
	}
	left := len(rows)
	for batch := range slices.Chunk(rows, concurrentDeletes) {
		errs := parallel.Each(batch, func(row tables.Row) error {
			_, err := log.Swap(ctx, tables.Put{Table: table, Key: row.Key}, row.Version, true)
			return err
		})
		if err := cmp.Or(errs...); err != nil {
			return fmt.Errorf("%s left: %w", plural.Count(left, "row"), err)
		}
		left -= len(batch)
	}
	return nil
}

var errEnded = errors.New("the removal has already ended")
