package operator

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/cluster"
	"innkeeper/cluster/ring"
	"innkeeper/transport/admin"
)

// openWait is how long a change waits for partitions to open before it is refused. Owners report once a second.
const openWait = 3 * time.Second

// Repartition changes the number of partitions. It returns when the change is committed.
func (o *Operator) Repartition(ctx context.Context, partitions int) error {
	if err := ring.CheckPartitions(partitions); err != nil {
		return &admin.Refusal{Status: http.StatusBadRequest, Err: err}
	}
	return o.asLeader(ctx, func(ctx context.Context) error {
		p := o.Partitioning()
		for until := time.Now().Add(openWait); p.Open < p.Partitions && time.Now().Before(until); p = o.Partitioning() {
			if !sleep.For(ctx, 50*time.Millisecond) {
				return ctx.Err()
			}
		}
		switch {
		case p.Partitions == partitions:
			return conflict("there are %d partitions already", partitions)
		case p.Open < p.Partitions:
			// Messages are handed over only between consecutive layouts.
			return conflict("only %d of %d partitions are open; try again when all of them are", p.Open, p.Partitions)
		}
		err := o.view.Cluster.Repartition(ctx, partitions)
		if errors.Is(err, cluster.ErrNotLeader) {
			return o.redirectToLeader()
		}
		if err != nil {
			return fmt.Errorf("outcome unknown: the number of partitions may have changed: %w", err)
		}
		return nil
	})
}

// Partitioning returns how many partitions their owners have reported as open.
func (o *Operator) Partitioning() admin.Partitioning {
	table := o.view.Store.View().Table
	return admin.Partitioning{Partitions: len(table.Slots), Before: len(table.Before), Since: table.Began, Open: o.cfg.Meter.Serving(table)}
}
