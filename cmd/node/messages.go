package node

import (
	"context"
	"io"
	"path/filepath"
	"slices"
	"time"

	"innkeeper/archive"
	"innkeeper/archive/stored"
	"innkeeper/channel"
	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/terms"
	"innkeeper/raftstore"
	"innkeeper/transport/admin"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/gateway"
)

// messagesDir is where a node keeps messages on disk, below its data directory.
func messagesDir(dataDir string) string { return filepath.Join(dataDir, "messages") }

// openMessages opens the messages on this node's disk. A node without a data directory keeps none.
func (b *boot) openMessages() (err error) {
	n, c := b.node, stored.Config{
		Node: b.node.disk.NodeID(), Cluster: holders{clusterView{b}}, Log: partitionLog{b.store}, Spread: b.spread, Known: b.held.Load,
		Persist:  func(app, name string) channel.Persist { return (*b.settings.Load())(app, name).Persist },
		AppBytes: func() int64 { return int64(b.node.inForce.Load().Channels.PersistAppBytes) },
		Patience: func() time.Duration { return b.node.inForce.Load().Channels.PersistWait },
		Forget:   func(f channel.Forgotten) { b.host.Forget(f) }, Retention: b.node.cfg.Channels.Retention,
		InSync: b.inSyncNodes, Replicas: *b.node.cfg.Channels.Replicas,
		Fail: b.fail, Logger: b.log, Clock: b.clock, FS: archive.TimedFS(b.node.opts.MessageFS, b.node.diskRecord.writes.BeginWrite),
		Recovered: func(app, name string, upTo channel.Stamp) { b.host.Recovered(app, name, upTo) }, IDRetention: gateway.ResendsFor,
	}
	if n.cfg.Node.DataDir != "" {
		c.Dir = messagesDir(n.cfg.Node.DataDir)
	}
	if b.messages, err = stored.Open(c); err != nil {
		return err
	}
	b.cluster.HandleRequest(protocol.KindStored, b.answerStored)
	return nil
}

// archive is where channels keep messages on disk; nil when there is no such place.
func (b *boot) archive() channel.Archive {
	if b.messages.Dir == "" {
		return nil
	}
	return b.messages
}

// trimMessages applies lower bounds to stored messages. Without a lease this node may know only bounds that were raised since.
func (b *boot) trimMessages() {
	if !b.held.Load() {
		return
	}
	bounds := map[string]channel.Persist{}
	add := func(app, namespace string, of authority.Namespace) {
		if keep := terms.Persist(of); keep != (channel.Persist{}) {
			bounds[app+"/"+namespace] = keep
		}
	}
	for _, app := range b.node.inForce.Load().Apps {
		for _, n := range app.Namespaces {
			add(app.ID, n.ID, terms.Overrides(n))
		}
	}
	for id, app := range b.authority.Apps() {
		for _, n := range app.Namespaces {
			if of, ok := b.authority.Namespace(id, n.ID); ok {
				add(id, n.ID, of)
			}
		}
	}
	b.messages.Bounds(bounds)
}

// holders is the cluster as stored messages see it: nodes that may have some.
type holders struct{ clusterView }

// Joined implements stored.Cluster.
func (h holders) Joined() bool {
	return slices.ContainsFunc(h.store.View().Members, func(x raftstore.Member) bool { return x.Boot == h.id })
}

// IsMember implements stored.Cluster.
func (h holders) IsMember(node string) bool {
	return slices.ContainsFunc(h.store.View().Members, func(x raftstore.Member) bool { return x.Node == node })
}

// Nodes implements stored.Cluster. A dead member that is no longer a Raft server has been replaced.
func (h holders) Nodes() (nodes []string) {
	servers := h.store.Servers()
	for _, x := range h.coreMembers() {
		if x.State != raftstore.Dead || servers == nil || slices.ContainsFunc(servers, func(s raftstore.ServerInfo) bool { return s.ID == x.Node }) {
			nodes = append(nodes, x.Node)
		}
	}
	return nodes
}

// VerifiesMessages implements stored.Cluster.
func (h holders) VerifiesMessages(node string) bool {
	return h.cluster.PeerLevel(node) >= int(raftstore.Level3)
}

// IsLive implements stored.Cluster.
func (h holders) IsLive(node string) bool { return slices.Contains(h.Others(), node) }

// KeepsMessages implements stored.Cluster.
func (h holders) KeepsMessages(node string) bool {
	level := h.cluster.PeerLevel(node) // 0: unknown
	return level == 0 || level >= kindLevels[protocol.KindStored]
}

// Ask implements stored.Cluster.
func (h holders) Ask(ctx context.Context, node string, request []byte) ([]byte, error) {
	return h.cluster.Request(ctx, node, protocol.KindStored, request)
}

func (b *boot) backupMessages(ctx context.Context) (func(io.Writer) error, error) {
	write, err := b.messages.Backup(ctx)
	if err != nil {
		return nil, conflict("%w", err)
	}
	return write, nil
}

// copying is how many partitions are to get another replica, of those that have fewer than channels.replicas. In a cluster with too few nodes
// for that number, all others are replicas already.
func copying(uncopied, others, replicas int) int {
	if others < replicas {
		return 0
	}
	return uncopied
}

func (b *boot) storedStats() *admin.StoredStats {
	s := b.messages.Stats()
	if s == nil {
		return nil
	}
	out := &admin.StoredStats{
		DiskBytes: s.DiskBytes, Fetching: s.Fetching, Fetched: s.Fetched, Refuses: s.Refuses,
		Unverified: s.Unverified, Recovered: s.Recovered, Health: storeHealth(s),
		Copying: copying(b.host.Stats().Uncopied, len(b.otherCore()), *b.node.cfg.Channels.Replicas),
	}
	for _, sum := range s.Sums {
		out.Sums = append(out.Sums, admin.StoredSum{App: sum.App, Namespace: sum.Group, Channels: sum.Channels, Publishes: sum.Count, Bytes: sum.Bytes})
	}
	return out
}

func (b *boot) largestStored(most int) (list []admin.StoredChannel, err error) {
	channels, err := b.messages.Largest(most)
	for _, p := range channels {
		list = append(list, admin.StoredChannel{App: p.App, Channel: p.Name, Publishes: p.Count, Bytes: p.Bytes})
	}
	return list, err
}
