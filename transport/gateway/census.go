package gateway

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"innkeeper/actor/std/parallel"
)

// CountConnections returns the number of an app's open connections on all nodes.
func (r *Relay) CountConnections(ctx context.Context, app string) (int64, error) {
	var boots []uint64
	nodes := r.g.cfg.Nodes
	if nodes != nil {
		boots = nodes.Others()
	}
	counts, errs := parallel.Map(boots, func(boot uint64) (int64, error) { return askForCount(ctx, nodes, boot, app) })
	total := r.g.ConnectionsOfApp(app)
	for _, n := range counts {
		total += n
	}
	return total, errors.Join(errs...)
}

func askForCount(ctx context.Context, nodes Nodes, boot uint64, app string) (int64, error) {
	answer, err := nodes.Ask(ctx, boot, append([]byte{opCountConnections}, app...))
	if errors.Is(err, ErrNodeGone) {
		return 0, nil // its connections are gone too
	}
	var n int64
	if err == nil {
		n, err = strconv.ParseInt(string(answer), 10, 64)
	}
	if err != nil && ctx.Err() == nil {
		err = fmt.Errorf("a node is unreachable: %w", err)
	}
	return n, err
}
