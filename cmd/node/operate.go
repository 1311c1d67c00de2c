package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"innkeeper/raftstore"
	"innkeeper/transport/admin"
)

// operateTimeout bounds what an operator waits for.
const operateTimeout = 10 * time.Second

func (b *boot) operations() admin.Operations {
	return admin.Operations{
		Transfer: b.transfer, Remove: b.remove, Drain: b.drain, Backup: b.backup,
		Repartition: b.repartition, Partitioning: b.partitioning, Apps: b.authority.IDs,
	}
}

func conflict(format string, args ...any) error {
	return &admin.Refusal{Status: http.StatusConflict, Err: fmt.Errorf(format, args...)}
}

// asLeader calls fn if this node leads, and says where to go if it does not.
func (b *boot) asLeader(ctx context.Context, fn func(context.Context) error) error {
	if !b.store.IsLeader() {
		return b.elsewhere()
	}
	ctx, cancel := context.WithTimeout(ctx, operateTimeout)
	defer cancel()
	err := fn(ctx)
	if errors.Is(err, raftstore.ErrNotLeader) {
		return b.elsewhere()
	}
	return err
}

// transfer hands leadership to the voter that is most up to date, and waits until it leads.
func (b *boot) transfer(ctx context.Context) (leader string, err error) {
	self := b.node.disk.NodeID()
	err = b.asLeader(ctx, func(ctx context.Context) error {
		others := 0
		for _, s := range b.store.Servers() {
			if s.Voter && s.ID != self {
				others++
			}
		}
		if others == 0 {
			return conflict("there is no other voter that could become the leader")
		}
		if err := b.store.Transfer(ctx); err != nil {
			return err
		}
		for leader = b.store.Leader(); leader == "" || leader == self; leader = b.store.Leader() {
			if err := pause(ctx, 10*time.Millisecond); err != nil {
				return fmt.Errorf("the leader stepped down, but no new leader has been elected yet: %w", err)
			}
		}
		return nil
	})
	return leader, err
}

func pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// remove forgets a dead node: as a member first, so that no ask of its last boot makes it a server again, then as a server
// of the log; either can be tried again. A node that counts as live holds a lease, which nobody can take from it; force is
// for one that is dead by agreement and is seen all the same.
func (b *boot) remove(ctx context.Context, node string, force bool) error {
	return b.asLeader(ctx, func(ctx context.Context) error {
		view := b.store.View()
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
		for _, s := range b.store.Servers() {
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
			if err := b.unseen(node); err != nil {
				return err
			}
		}
		if member {
			err := b.store.Commit(ctx, raftstore.MembershipChange{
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
		return b.store.Remove(ctx, node, "")
	})
}

// unseen refuses a node that seems to run: it is linked, or a new boot of it is about to join. What gossip says of the
// boot that died tells nothing, since gossip learns of it last.
func (b *boot) unseen(node string) error {
	for _, m := range b.cluster.Status().Members {
		if m.Node == node && (m.Link == "up" || m.State == "joining") {
			return conflict("node %s was declared dead, but it appears to be running (link %s) and would rejoin; stop it first, or use --force",
				node, m.Link)
		}
	}
	return nil
}

// backup gets ready to write what this node has.
func (b *boot) backup(ctx context.Context, stale bool) (func(io.Writer) error, error) {
	if !stale {
		ctx, cancel := context.WithTimeout(ctx, operateTimeout)
		defer cancel()
		if err := b.store.ReadIndex(ctx); err != nil {
			return nil, fmt.Errorf("cannot confirm the latest state with the leader (%w); use consistency=stale or innkeeper backup --stale to back up this node's copy", err)
		}
	}
	late := b.standing().Known()
	if b.store.View().ClusterID == "" && late != nil && b.store.HasState() {
		return nil, conflict("this node has nothing to back up: it has not reached a quorum since it started, so " +
			"it does not know which log entries are committed; start enough of the other nodes, with their own disks, to form a quorum")
	}
	if b.store.View().ClusterID == "" {
		return nil, conflict("this node has not joined a cluster yet")
	}
	return func(w io.Writer) error {
		if late != nil && stale {
			b.log.Warn("the backup holds the last snapshot only: this node has had no quorum since it started, so it cannot tell what else was committed")
		}
		info, err := b.store.BackupWith(w, b.backupValue)
		if err == nil {
			b.log.Info("backup written", "seq", info.LastSeq, "occupied", info.Occupied, "stale", stale)
		}
		return err
	}, nil
}
