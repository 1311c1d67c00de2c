package node

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"innkeeper/cluster"
	"innkeeper/cluster/protocol"
	"innkeeper/raftstore"
	"innkeeper/transport/admin"
)

// drainAskTimeout bounds the questions to the leader and to the node that is to be drained.
const drainAskTimeout = 5 * time.Second

// drain has a node, "" for this one, hand over what it has and stop. It returns the node's id when that has begun. It
// refuses where nobody would go on: for the last node, where no majority answers, and where none would be left.
func (b *boot) drain(ctx context.Context, node string) (string, error) {
	self := b.node.disk.NodeID()
	if node == "" {
		node = self
	}
	state, others := raftstore.MemberState(0), 0
	for _, m := range b.store.View().Members {
		switch {
		case m.Node == node:
			state = m.State
		case m.State == raftstore.Alive && !cluster.IsGateway(m.Node):
			others++
		}
	}
	switch {
	case state == 0:
		return "", &admin.Refusal{Status: http.StatusNotFound, Err: fmt.Errorf("there is no node %s", node)}
	case state == raftstore.Dead:
		return "", conflict("node %s is already dead", node)
	case others == 0:
		return "", conflict("no other node is alive that could take over from %s; to stop the cluster, send its process SIGTERM", node)
	}
	ctx, cancel := context.WithTimeout(ctx, drainAskTimeout)
	defer cancel()
	// The others may have died a moment ago. What the leader knows it has from a majority.
	if err := b.store.ReadIndex(ctx); err != nil {
		return "", conflict("the cluster has no leader or quorum (%v), so no node can take over from %s; bring other nodes back first, or send its process SIGTERM", err, node)
	}
	if !b.cluster.Expendable(node) {
		return "", conflict("without node %s the others have no quorum, and crashed or isolated voters cannot be replaced automatically; start these nodes again, or remove them with innkeeper cluster remove; to stop %s all the same, send its process SIGTERM", node, node)
	}
	if node == self {
		b.node.beginDrain()
		return node, nil
	}
	if _, err := b.cluster.Request(ctx, node, protocol.KindDrain, nil); err != nil {
		return "", conflict("node %s is unreachable (%v); send the request to its own admin address", node, err)
	}
	return node, nil
}

// awaitUsageCopies delays a requested drain, which has no deadline, while other nodes copy usage files. The node keeps serving meanwhile.
func (b *boot) awaitUsageCopies(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		b.meter.AwaitCopies(ctx)
	}()
	select {
	case <-copied:
	case <-b.node.kill:
	case <-b.dead:
	}
	cancel()
	<-copied
}

// onDrain takes another node's word that an operator wants this one to stop.
func (b *boot) onDrain(_ context.Context, from cluster.Peer, _ []byte) ([]byte, error) {
	b.log.Info("drain requested", "asked_by", from.Node)
	b.node.beginDrain()
	return nil, nil
}
