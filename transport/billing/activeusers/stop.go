package activeusers

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"innkeeper/actor/std/parallel"
	"innkeeper/actor/std/sleep"
)

const (
	flushPause = 50 * time.Millisecond
	// settledTimeout is how long a gateway node may take to say whether it has users to lose.
	settledTimeout = 400 * time.Millisecond
)

// Flush returns when the leader has committed the backlog. Call it only when the node has begun to refuse connections.
func (c *Collector) Flush(ctx context.Context) error {
	c.stopping.Store(true)
	c.addConnected()
	for {
		err := c.send(ctx, selection{})
		if err == nil || !sleep.For(ctx, flushPause) {
			return err
		}
	}
}

// MayLose reports whether users can be lost if this node exits now, because a backlog is only in memory. If its exit ends the quorum,
// pass the gateway nodes too: they cannot deliver their users afterward, and have no disk on which to record that.
func (c *Collector) MayLose(ctx context.Context, gateways []string) bool {
	if !c.c.counting() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, settledTimeout)
	defer cancel()
	encoded, _ := json.Marshal(request{Unsettled: true}) // plain data
	// The meter decides about a node that does not answer, because it knows whether that node has stopped without a loss.
	answers, _ := parallel.Map(gateways, func(node string) (bool, error) {
		answer, err := c.c.Cluster.Ask(ctx, node, encoded)
		return string(answer) == "true", err
	})
	return slices.Contains(answers, true) || !c.c.Backlog.empty()
}

// unsettled answers MayLose on a gateway node. A node that has never had a user expects none, so that clusters without users get no gap.
func (c *Collector) unsettled() bool {
	b := c.c.Backlog
	return !b.empty() || b.used() && !c.stopping.Load()
}
