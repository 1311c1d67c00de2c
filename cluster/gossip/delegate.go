package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/hashicorp/memberlist"

	"innkeeper/cluster/link"
)

// foreignMax bounds the nodes of other clusters that are remembered as logged.
const foreignMax = 1024

var errForeign = errors.New("cluster: the node belongs to a different cluster")

// delegate receives the callbacks of one memberlist. They must not block, because memberlist holds its locks.
type delegate struct {
	agent  *Agent
	closed atomic.Bool // the memberlist was shut down, but its timers can still fire
}

// NotifyAlive rejects nodes of other clusters and protocol versions.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	a := d.agent
	node, err := decodeNode(n)
	switch id := a.cfg.ClusterID(); {
	case err != nil:
	case node.Version != link.Version:
		err = fmt.Errorf("%w: protocol version %d, here %d", errForeign, node.Version, link.Version)
	case differ(node.ClusterID, id):
		err = fmt.Errorf("%w: cluster id %s, here %s", errForeign, node.ClusterID, id)
		a.strangers.met(node.Gossip)
	default:
		return nil
	}
	d.enqueue(n.Name, nil) // it may have been admitted while either node had no cluster ID
	a.count.foreign.Add(1)
	a.mu.Lock()
	logged := a.foreign[n.Name]
	if len(a.foreign) < foreignMax {
		a.foreign[n.Name] = true
	}
	a.mu.Unlock()
	if !logged {
		a.cfg.Logger.Warn("ignored gossip about a node of a different cluster or protocol version", "member", n.Name, "address", n.Address(), "reason", err)
	}
	return err
}

func (d *delegate) enqueue(name string, node *Node) {
	a := d.agent
	if name == nameOf(a.cfg.Self) || d.closed.Load() {
		return
	}
	a.mu.Lock()
	a.events[name] = node
	a.mu.Unlock()
	a.wake.Raise()
}

func (d *delegate) NotifyJoin(n *memberlist.Node) {
	if node, err := decodeNode(n); err == nil {
		d.enqueue(n.Name, node)
	}
}

func (d *delegate) NotifyUpdate(n *memberlist.Node) { d.NotifyJoin(n) }
func (d *delegate) NotifyLeave(n *memberlist.Node)  { d.enqueue(n.Name, nil) }

// NodeMeta ignores the limit, which link.IDMax guarantees.
func (d *delegate) NodeMeta(int) []byte { return d.agent.meta.Load().encode() }

func (d *delegate) NotifyMsg([]byte)                {}
func (d *delegate) GetBroadcasts(int, int) [][]byte { return nil }
func (d *delegate) LocalState(bool) []byte          { return nil }
func (d *delegate) MergeRemoteState([]byte, bool)   {}

// debugWriter logs memberlist's lines at debug level, because it reports routine events as errors.
type debugWriter struct{ log *slog.Logger }

func (w debugWriter) Write(b []byte) (int, error) {
	if w.log.Enabled(context.Background(), slog.LevelDebug) {
		w.log.Debug("gossip", "line", string(bytes.TrimSpace(b)))
	}
	return len(b), nil
}
