package storage

import (
	"context"
	"slices"
	"time"

	"innkeeper/channel/replication/replicas"
	"innkeeper/cluster/diskhealth"
	"innkeeper/cmd/node/internal/clusterview"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/raftstore"
)

// flushProbeTimeout bounds the wait for a test write to the message store, which does not answer while it is closed.
const flushProbeTimeout = 10 * time.Second

func (s *Storage) diskSpace() diskhealth.Space {
	h := s.Messages.Health()
	space := diskhealth.Space{Full: h.Full, Low: h.Low}
	if h.Full {
		space.Blocked = h.Stalled
	}
	return space
}

// probeDisk writes to the Raft log and to the message store, which may be on different volumes.
func (s *Storage) probeDisk(ctx context.Context) error {
	flushed := make(chan struct{})
	s.Messages.Flush(func() { close(flushed) })
	if err := s.view.Store.ProbeDisk(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, flushProbeTimeout)
	defer cancel()
	select {
	case <-flushed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// diskControl implements diskhealth.Cluster.
type diskControl struct {
	env      *component.Env
	view     *clusterview.View
	replicas *replicas.Table
}

func (d diskControl) Members() (nodes []string) {
	for _, m := range d.view.CoreMembers() {
		if m.State == raftstore.Alive {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

func (d diskControl) Voters() []string { return d.view.Voters() }

func (d diskControl) HasLeader() bool { return d.view.Store.Leader() != "" }

func (d diskControl) HoldsSoleCopy(others []string) bool {
	members := d.view.Members()
	for part := range d.view.Table().Slots {
		holders := d.replicas.Holders(uint32(part), members)
		elsewhere := slices.ContainsFunc(holders, func(node string) bool { return slices.Contains(others, node) })
		if !elsewhere && slices.Contains(holders, d.env.NodeID) {
			return true
		}
	}
	return false
}

func (d diskControl) Abdicate(successors []string) { d.view.Store.Abdicate(successors) }
func (d diskControl) Reinstate()                   { d.view.Store.Reinstate() }

func (d diskControl) TransferLeadership(ctx context.Context, to string) {
	if !d.view.Store.IsLeader() {
		return
	}
	if err := d.view.Store.Membership().TransferTo(ctx, to); err != nil {
		d.env.Logger.Info("leadership transfer failed", "to", to, "reason", err)
	}
}

func (d diskControl) Suspend(ctx context.Context, reason string) { d.view.Cluster.Suspend(ctx, reason) }
func (d diskControl) Rejoin()                                    { d.view.Cluster.Rejoin() }
func (d diskControl) Cordon(nodes []string)                      { d.view.Cluster.Cordon(nodes) }
