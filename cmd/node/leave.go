package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"innkeeper/cluster"
	"innkeeper/cmd/node/config"
)

const (
	// transferTimeout bounds the handing over of leadership by a node that stops.
	transferTimeout = 2 * time.Second
	// goodbyeTimeout is how much longer than the spread the last clients may take to go.
	goodbyeTimeout = 3 * time.Second
	// exitTimeout is how much longer a node stays without which the others have no majority. With default settings all of a
	// stop fits into the 30 s that Kubernetes and our systemd unit allow.
	exitTimeout = 7 * time.Second
	// snapshotTimeout bounds the snapshot at the end.
	snapshotTimeout = 2 * time.Second
)

// Why a node does not finish its leaving.
var (
	errKilled = errors.New("killed")
	errDead   = errors.New("declared dead by the cluster")
)

// leave is what a node does before it stops, while it still serves: it hands its partitions to others, then leadership, and
// then sends its clients there, and stays until the others have a majority without it. Each step is bounded; what is not done then, the others do when the node is gone. Kill cuts
// it short, and so do the end of this boot's membership and a failure with which the node cannot go on, since no step could
// succeed then and others wait for the lease to end; done is false then, and err is the failure.
func (b *boot) leave() (done bool, err error) {
	n := b.node.cfg.Node
	ctx, cancel := context.WithCancelCause(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-b.node.kill:
			cancel(errKilled)
		case <-b.dead:
			cancel(errDead)
		case err := <-b.fatal:
			cancel(err)
		case <-ctx.Done():
		}
	})
	b.sayGoodbye(ctx, n)
	cancel(nil)
	watching.Wait()
	switch cause := context.Cause(ctx); cause {
	case context.Canceled:
		return true, nil
	case errKilled, errDead:
		return false, nil
	default:
		return false, cause
	}
}

// sayGoodbye takes the steps of leave.
func (b *boot) sayGoodbye(ctx context.Context, n config.Node) {
	b.gateway.Refuse()
	copying, stopCopying := context.WithTimeout(ctx, n.DrainTimeout) // it shares its time with the handover
	defer stopCopying()
	spread := n.DrainSpread
	if n.DrainTimeout > 0 && !b.handOver(ctx, n.DrainTimeout) {
		spread = 0 // there is nowhere else
	}
	b.meter.AwaitCopies(copying)
	b.handLead(ctx)
	goodbye, done := context.WithTimeout(ctx, spread+goodbyeTimeout)
	defer done()
	if err := b.gateway.Drain(goodbye, spread); err != nil {
		b.log.Info("some clients were still connected when the node stopped", "reason", err)
	}
	b.awaitExit(ctx)
	b.keepAll(ctx)
}

// keepAll has the disk hold all that this node has applied, for a backup without a majority: this may be the last disk there is.
func (b *boot) keepAll(whole context.Context) {
	ctx, cancel := context.WithTimeout(whole, snapshotTimeout)
	defer cancel()
	if err := b.store.Snapshot(ctx); err != nil && whole.Err() == nil {
		b.log.Info("final snapshot failed; if this node restarts without a quorum, it uses the previous snapshot", "reason", err)
	}
}

// awaitExit has this node stay while the others need it for a majority and can do something about that.
func (b *boot) awaitExit(whole context.Context) {
	ctx, cancel := context.WithTimeout(whole, exitTimeout)
	defer cancel()
	began, waits := time.Now(), false
	err := b.cluster.AwaitExit(ctx, func() {
		waits = true
		b.log.Info("waiting to stop: the other nodes have no quorum without this one", "timeout", exitTimeout)
	})
	switch {
	case whole.Err() != nil: // killed
	case err != nil:
		b.log.Warn("stopping, although the other nodes have no quorum without this one; start it or another stopped node again",
			"voters", b.voters(), "waited", time.Since(began).Round(time.Millisecond))
	case waits:
		b.log.Info("the other nodes no longer depend on this node", "waited", time.Since(began).Round(time.Millisecond))
	}
}

// voters lists the nodes with a vote, as far as this one knows.
func (b *boot) voters() (nodes []string) {
	for _, s := range b.store.Servers() {
		if s.Voter {
			nodes = append(nodes, s.ID)
		}
	}
	return nodes
}

// handOver has all partitions of this node moved to others. It is false when there are none, or nobody else can have
// them.
func (b *boot) handOver(ctx context.Context, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	began, first := time.Now(), -1
	err := b.cluster.Withdraw(ctx, func(left int) {
		if first < 0 {
			first = left
		}
		b.log.Debug("handing over", "partitions_left", left)
	})
	switch {
	case err == nil && first < 0:
		return false // it is no member, so it has nothing
	case err == nil:
		b.log.Info("all partitions are handed over", "partitions", first, "took", time.Since(began).Round(time.Millisecond))
	case errors.Is(err, cluster.ErrNobodyElse):
		return false
	case errors.Is(err, cluster.ErrNoLeader):
		b.log.Warn("not all partitions were handed over: this node cannot reach a quorum",
			"took", time.Since(began).Round(time.Millisecond))
		return false
	default:
		b.log.Warn("not all partitions were handed over; the other nodes take over the rest", "reason", err,
			"took", time.Since(began).Round(time.Millisecond))
	}
	return true
}

// handLead hands leadership over, if this node leads and another one can.
func (b *boot) handLead(ctx context.Context) {
	if !b.store.IsLeader() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	if _, err := b.transfer(ctx); err != nil {
		b.log.Info("leadership transfer failed", "reason", err)
	}
}
