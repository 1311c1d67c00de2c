package operator

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"innkeeper/cluster"
	"innkeeper/cluster/protocol"
	"innkeeper/raftstore"
	"innkeeper/transport/admin"
)

// drainTimeout bounds the requests to the leader and to the node that is drained.
const drainTimeout = 5 * time.Second

// Drain makes a node hand over its work and stop; "" means this node. It returns the node's ID when the drain has begun. It refuses to
// drain the last node, or one without which there is no quorum.
func (o *Operator) Drain(ctx context.Context, node string) (string, error) {
	self := o.env.NodeID
	if node == "" {
		node = self
	}
	state, others := raftstore.MemberState(0), 0
	for _, m := range o.view.Store.View().Members {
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
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	// The others may have died a moment ago. A read index proves that a quorum is left.
	if err := o.view.Store.ReadIndex(ctx); err != nil {
		return "", conflict("the cluster has no leader or quorum (%v), so no node can take over from %s; bring other nodes back first, or send its process SIGTERM", err, node)
	}
	if !o.view.Cluster.Expendable(node) {
		return "", conflict("without node %s the others have no quorum, and crashed or isolated voters cannot be replaced automatically; start these nodes again, or remove them with innkeeper cluster remove; to stop %s all the same, send its process SIGTERM", node, node)
	}
	if node == self {
		o.cfg.BeginDrain()
		return node, nil
	}
	if _, err := o.view.Cluster.Request(ctx, node, protocol.KindDrain, nil); err != nil {
		return "", conflict("node %s is unreachable (%v); send the request to its own admin address", node, err)
	}
	return node, nil
}

// Remove removes a dead node. It removes the member before the Raft server, so that a late request from the node cannot add the server
// again. Both steps can be retried. force removes a node that was declared dead but still appears to run.
func (o *Operator) Remove(ctx context.Context, node string, force bool) error {
	return o.asLeader(ctx, func(ctx context.Context) error {
		view := o.view.Store.View()
		member := false
		for _, m := range view.Members {
			if m.Node != node {
				continue
			}
			member = true
			if m.State != raftstore.Dead {
				return conflict("node %s is %v; stop it first, and wait until it is listed as dead", node, m.State)
			}
		}
		server := false
		for _, s := range o.view.Store.Membership().Servers() {
			server = server || s.ID == node
		}
		if !member && !server {
			return &admin.Refusal{Status: http.StatusNotFound, Err: fmt.Errorf("there is no node %s", node)}
		}
		for part, slot := range view.Table.Slots {
			if slot.Owner == node {
				return conflict("partition %d has not moved off node %s yet; try again", part, node)
			}
		}
		if !force {
			if err := o.refuseRunning(node); err != nil {
				return err
			}
		}
		if member {
			err := o.view.Store.Membership().Commit(ctx, raftstore.MembershipChange{
				IfVersion: view.Table.Version, Forget: []string{node}, TimeMs: time.Now().UnixMilli(),
			})
			if errors.Is(err, raftstore.ErrConflict) {
				return conflict("the membership changed during the request; try again")
			}
			if err != nil {
				return err
			}
		}
		if !server {
			return nil
		}
		return o.view.Store.Membership().Remove(ctx, node, "")
	})
}

// refuseRunning returns an error if the node is linked or about to rejoin. It ignores gossip, which is the last to learn of a failure.
func (o *Operator) refuseRunning(node string) error {
	for _, m := range o.view.Cluster.Status().Members {
		if m.Node == node && (m.Link == "up" || m.State == "joining") {
			return conflict("node %s was declared dead, but it appears to be running (link %s) and would rejoin; stop it first, or use --force",
				node, m.Link)
		}
	}
	return nil
}
