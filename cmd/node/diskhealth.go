package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"innkeeper/cluster"
	"innkeeper/cluster/diskhealth"
	"innkeeper/cluster/protocol"
	"innkeeper/raftstore"
	"innkeeper/transport/admin"
)

// flushProbeTimeout bounds the wait for a test write to the message store, which does not answer while it is closed.
const flushProbeTimeout = 10 * time.Second

// hungAnswerTimeout is how long a node with a hung disk tries to answer a request for stored messages.
const hungAnswerTimeout = 500 * time.Millisecond

// diskRecord is what the disk monitors of successive boots share.
type diskRecord struct {
	writes  diskhealth.Tracker
	history diskhealth.History
}

// newDiskMonitor creates the monitor, which does nothing until watchDisk runs.
func (b *boot) newDiskMonitor() *diskhealth.Monitor {
	record := &b.node.diskRecord
	m := diskhealth.New(diskhealth.Config{
		Node: b.node.disk.NodeID(), Cluster: diskControl{b}, Tracker: &record.writes, History: &record.history,
		Ask: func(ctx context.Context, node string, request []byte) ([]byte, error) {
			return b.cluster.Request(ctx, node, protocol.KindDisk, request) // fails for an older node, which then does not count as healthy
		},
		Space: b.diskSpace, Probe: b.probeDisk, Logger: b.log,
	})
	b.cluster.HandleRequest(protocol.KindDisk, func(ctx context.Context, from cluster.Peer, request []byte) ([]byte, error) {
		return m.Answer(ctx, from.Node, request)
	})
	return m
}

// watchDisk runs the monitor until the boot ends. A boot that ends while its disk hangs counts as failed, which bounds its shutdown.
func (b *boot) watchDisk(life context.Context) {
	b.diskMonitor.Run(life)
	if b.diskMonitor.Status().Hung {
		b.fail(errors.New("the disk does not complete writes"))
	}
}

// answerStored answers a request for stored messages. A suspended node fails the requests that would wait for a hung message store,
// and those that were waiting when it was suspended, so that the caller asks another holder.
func (b *boot) answerStored(ctx context.Context, from cluster.Peer, request []byte) ([]byte, error) {
	select {
	case <-b.diskMonitor.Suspended():
		if b.diskMonitor.Status().Hung { // but perhaps only the volume of the Raft log
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, hungAnswerTimeout)
			defer cancel()
		}
		return b.messages.Answer(ctx, from.Node, request)
	default:
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watching.Go(func() {
		select {
		case <-b.diskMonitor.Suspended():
			cancel()
		case <-ctx.Done():
		}
	})
	return b.messages.Answer(ctx, from.Node, request)
}

func (b *boot) diskSpace() diskhealth.Space {
	h := b.messages.Health()
	space := diskhealth.Space{Full: h.Full, Low: h.Low}
	if h.Full {
		space.Blocked = h.Stalled
	}
	return space
}

// probeDisk writes to the Raft log and to the message store, which may be on different volumes.
func (b *boot) probeDisk(ctx context.Context) error {
	flushed := make(chan struct{})
	b.messages.Flush(func() { close(flushed) })
	if err := b.store.ProbeDisk(ctx); err != nil {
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

// addDisks adds the reported disk problems to a status.
func (b *boot) addDisks(s *cluster.Status) {
	for i := range s.Members {
		if c := b.diskMonitor.ConditionOf(s.Members[i].Node); c != diskhealth.OK {
			s.Members[i].Disk = c.String()
		}
	}
}

func (b *boot) diskStats() admin.DiskStats {
	status, counters, store := b.diskMonitor.Status(), b.diskMonitor.Stats(), b.messages.Health()
	return admin.DiskStats{
		Conditions: diskhealth.ConditionNames(), Condition: status.Condition.String(), OutOfService: status.Reason != "",
		Handovers: counters.Handovers, Writes: counters.Writes, WriteTime: counters.WriteTime, Free: store.Free, Size: store.Total,
	}
}

// diskControl implements diskhealth.Cluster.
type diskControl struct{ b *boot }

func (d diskControl) Members() (nodes []string) {
	for _, m := range d.b.coreMembers() {
		if m.State == raftstore.Alive {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

func (d diskControl) Voters() []string { return d.b.voters() }

func (d diskControl) HasLeader() bool { return d.b.store.Leader() != "" }

func (d diskControl) HoldsSoleCopy(others []string) bool {
	view := clusterView{d.b}
	members := view.Members()
	for part := range view.Table().Slots {
		holders := d.b.replicas.Holders(uint32(part), members)
		elsewhere := slices.ContainsFunc(holders, func(node string) bool { return slices.Contains(others, node) })
		if !elsewhere && slices.Contains(holders, d.b.node.disk.NodeID()) {
			return true
		}
	}
	return false
}

func (d diskControl) Abdicate(successors []string) { d.b.store.Abdicate(successors) }
func (d diskControl) Reinstate()                   { d.b.store.Reinstate() }

func (d diskControl) TransferLeadership(ctx context.Context, to string) {
	if !d.b.store.IsLeader() {
		return
	}
	if err := d.b.store.TransferTo(ctx, to); err != nil {
		d.b.log.Info("leadership transfer failed", "to", to, "reason", err)
	}
}

func (d diskControl) Suspend(ctx context.Context, reason string) { d.b.cluster.Suspend(ctx, reason) }
func (d diskControl) Rejoin()                                    { d.b.cluster.Rejoin() }
func (d diskControl) Cordon(nodes []string)                      { d.b.cluster.Cordon(nodes) }
