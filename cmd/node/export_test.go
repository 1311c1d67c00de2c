package node

import (
	"log/slog"
	"testing"

	"innkeeper/channel/host"
	"innkeeper/cmd/node/internal/operator"
	"innkeeper/cmd/node/internal/routing"
	"innkeeper/raftstore"
	"innkeeper/transport/dispatch"
)

// These methods expose internal state to the tests in package node_test, which can import nodetest.

// Wrap makes the node use wrappers around its channel owner, the owner's log and the dispatcher's event log.
func (o *Options) Wrap(owner func(routing.Owner) routing.Owner, log func(host.Log) host.Log, events func(dispatch.EventLog) dispatch.EventLog) {
	o.hooks = testHooks{owner: owner, log: log, events: events}
}

// CheckedLogger returns a logger that fails the test if a line has a key twice. A failed test prints the log.
func CheckedLogger(t *testing.T) *slog.Logger {
	log := newLogs()
	t.Cleanup(func() {
		if len(log.twice) > 0 {
			t.Errorf("the log says a key twice: %v", log.twice)
		}
		if t.Failed() {
			t.Logf("log of the nodes:\n%s", log)
		}
	})
	return log.logger()
}

// Operator returns the node's implementation of the admin commands.
func (n *Node) Operator() *operator.Operator { return n.boot.Load().operator }

// Store returns the node's partition log.
func (n *Node) Store() *raftstore.Store { return n.boot.Load().view.Store }

// UnreplicatedPartitions counts the node's partitions that lack a replica.
func (n *Node) UnreplicatedPartitions() int { return int(n.boot.Load().plane.Host.Stats().Uncopied) }

// FetchingPartitions counts the partitions whose stored messages the node is fetching.
func (n *Node) FetchingPartitions() int { return n.boot.Load().storage.Messages.Fetching() }

// DiskHandovers counts how often the node has handed over its work because of its disk.
func (n *Node) DiskHandovers() int { return int(n.boot.Load().storage.Disk.Stats().Handovers) }
