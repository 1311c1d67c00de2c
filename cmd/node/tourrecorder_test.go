package node_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	channelevent "innkeeper/channel/event"
	"innkeeper/channel/frame"
	"innkeeper/channel/host"
	"innkeeper/cluster"
	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node"
	"innkeeper/cmd/node/internal/routing"
	"innkeeper/raftstore"
	"innkeeper/transport/dispatch"
)

const tourHeader = "| Step | Who | What happens | Code |\n| --- | --- | --- | --- |\n"

// tour records the steps of TestTour. It observes only the boundaries between components and the disks, and records each step before the
// next component can react. The order of the steps therefore follows from causality, and not from the scheduling of goroutines.
type tour struct {
	subject atomic.Pointer[tourSubject] // nil until the cluster has started

	commits, cursors atomic.Int32 // how many of each were recorded

	reassignment sync.Once // recorded with the first frame of a higher epoch

	mu      sync.Mutex
	rows    []string
	holders map[*raftstore.MemDisk]bool // the disks that have the latest proposal; nil before the first one
	awaited uint64                      // the seq of a delivered event that no cursor covers yet, or 0
}

// tourSubject is the channel that a tour follows, with its partition and the epoch of its first owner.
type tourSubject struct {
	channel   string
	partition uint32
	epoch     uint64
}

func (t *tour) follow(channel string, slot cluster.SlotStatus) {
	t.subject.Store(&tourSubject{channel: channel, partition: uint32(slot.Partition), epoch: slot.Epoch})
}

func (t *tour) follows(partition uint32) bool {
	subject := t.subject.Load()
	return subject != nil && subject.partition == partition
}

// ownerAt names the owner of an epoch.
func (t *tour) ownerAt(epoch uint64) string {
	if epoch > t.subject.Load().epoch {
		return "New owner"
	}
	return "Owner"
}

// record adds a step. file is the source file that implements it.
func (t *tour) record(who, file, format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rows = append(t.rows, fmt.Sprintf("| %d | %s | %s | [`%s`](../../%[4]s) |\n", len(t.rows)+1, who, fmt.Sprintf(format, args...), file))
}

func (t *tour) table() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return tourHeader + strings.Join(t.rows, "")
}

// await waits until a counter has reached n. Its limit exceeds the time that a new owner waits for the clients of a failed node.
func (t *tour) await(test *testing.T, what string, counter *atomic.Int32, n int) {
	for deadline := time.Now().Add(3 * nodetest.Patience); int(counter.Load()) < n; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			test.Fatalf("timed out waiting for %s, after these steps:\n%s", what, t.table())
		}
	}
}

// observe adds the wrappers to a node that is about to start.
func (t *tour) observe(o *node.Options) {
	o.Wrap(
		func(owner routing.Owner) routing.Owner { return tourOwner{owner, t} },
		func(log host.Log) host.Log { return tourLog{log, t} },
		func(log dispatch.EventLog) dispatch.EventLog { return tourEvents{log, t} },
	)
	disk := o.Disk.(*raftstore.MemDisk)
	// Writes take time, so that a confirmation which does not wait for the disks would be recorded before them.
	disk.OnWrite(func(raftstore.Write) (time.Duration, error) { return 5 * time.Millisecond, nil })
	disk.OnWritten(func(w raftstore.Write) {
		if t.completesQuorum(disk, w) {
			t.record("Leader", "raftstore/propose.go", "Replicates the entry to the disks of two of the three nodes.")
		}
	})
}

// completesQuorum reports whether a write makes a disk the second one that has the latest proposal.
func (t *tour) completesQuorum(disk *raftstore.MemDisk, w raftstore.Write) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.holders == nil || t.holders[disk] {
		return false
	}
	channel := []byte(t.subject.Load().channel)
	if !slices.ContainsFunc(w.Data, func(entry []byte) bool { return bytes.Contains(entry, channel) }) {
		return false
	}
	t.holders[disk] = true
	return len(t.holders) == 2
}

// delivered records an event that the backend has received.
func (t *tour) delivered(kind, reason string, seq uint64) {
	if reason != "" {
		reason = fmt.Sprintf(", with the reason `%s`", reason)
	}
	t.record("Backend", "transport/dispatch/target/webhook/webhook.go", "Receives `%s` from the leader%s.", kind, reason)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.awaited = seq
}

// tourOwner observes the frames that gateways send to the owner.
type tourOwner struct {
	routing.Owner
	tour *tour
}

func (o tourOwner) FromGateway(gateway frame.GatewayID, partition uint32, epoch uint64, m frame.ToOwner) bool {
	if t := o.tour; t.follows(partition) {
		switch m := m.(type) {
		case *frame.Register:
			t.record(t.ownerAt(epoch), "channel/host/session.go", "Receives the gateway's number of subscribers: %d.", m.Counts[frame.Subscribers])
		case *frame.Snapshot:
			if epoch > t.subject.Load().epoch {
				t.reassignment.Do(func() {
					t.record("Leader", "cluster/decide.go", "Commits the death, and assigns the partition to a new owner under a higher epoch.")
				})
			}
			t.record(t.ownerAt(epoch), "channel/occupancy/barrier.go", "Receives the snapshot of a live gateway, which lists %d channels.", len(m.Registers))
		}
	}
	return o.Owner.FromGateway(gateway, partition, epoch, m)
}

// tourLog observes how owners use the partition log.
type tourLog struct {
	host.Log
	tour *tour
}

func (l tourLog) Occupied(partition uint32, yield func(host.Held) bool) {
	l.Log.Occupied(partition, func(held host.Held) bool {
		if l.tour.follows(partition) {
			l.tour.record("New owner", "channel/host/partition.go", "Reads from the partition log that the channel is still occupied.")
		}
		return yield(held)
	})
}

func (l tourLog) Propose(partition uint32, epoch uint64, transition channelevent.Transition, done func(error)) {
	t := l.tour
	t.record(t.ownerAt(epoch), "channel/host/activation.go", "Proposes `%v` to the partition log.", transition.Kind)
	t.mu.Lock()
	t.holders = map[*raftstore.MemDisk]bool{}
	t.mu.Unlock()
	l.Log.Propose(partition, epoch, transition, func(err error) {
		if err != nil {
			t.record(t.ownerAt(epoch), "raftstore/proposer.go", "Learns that `%v` was rejected: %v.", transition.Kind, err)
		} else {
			t.record(t.ownerAt(epoch), "raftstore/proposer.go", "Learns that `%v` is committed.", transition.Kind)
			t.commits.Add(1)
		}
		done(err)
	})
}

// tourEvents observes the cursor of the rule.
type tourEvents struct {
	dispatch.EventLog
	tour *tour
}

func (l tourEvents) SetCursor(ctx context.Context, name string, seq uint64) error {
	if err := l.EventLog.SetCursor(ctx, name, seq); err != nil {
		return err
	}
	t := l.tour
	t.mu.Lock()
	coversEvent := t.awaited != 0 && seq >= t.awaited
	if coversEvent {
		t.awaited = 0
	}
	t.mu.Unlock()
	if coversEvent {
		t.record("Leader", "transport/dispatch/events/driver.go", "Commits the rule's cursor, so that no later leader sends the event again.")
		t.cursors.Add(1)
	}
	return nil
}
