package clusterview

import (
	"context"
	"slices"
	"time"

	"innkeeper/actor/std/wakeup"
	"innkeeper/cluster"
	"innkeeper/cluster/clock"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/ring"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/cmd/node/internal/logadapter"
	"innkeeper/cmd/node/internal/netaddr"
	"innkeeper/raftstore"
)

// View is the cluster as one boot sees it. It implements the Cluster interfaces of most features. Serve, Follow and OnLeadership must be
// called before the cluster starts; all other methods are safe for concurrent use.
type View struct {
	Cluster    *cluster.Cluster
	Clock      *clock.Clock
	Store      *raftstore.Store
	Log        logadapter.Tables // Store, for features that store rows
	Membership *logadapter.Membership
	Tables     *tables.Follower
	Lease      *Lease

	env          *component.Env
	leaseChanged wakeup.Signal
	onLeadership []func(leads bool)
}

// Self returns this boot.
func (v *View) Self() tables.Member { return tables.Member{Node: v.env.NodeID, Boot: v.env.BootID} }

// Members returns all members that are not dead.
func (v *View) Members() (list []tables.Member) {
	for _, m := range v.Store.View().Members {
		if m.State != raftstore.Dead {
			list = append(list, tables.Member{Node: m.Node, Boot: m.Boot})
		}
	}
	return list
}

// Others returns the node IDs of Members, without this node.
func (v *View) Others() []string {
	return slices.DeleteFunc(nodeIDs(v.Members()), func(node string) bool { return node == v.env.NodeID })
}

// CoreMembers returns the members that are not gateway nodes, including dead ones.
func (v *View) CoreMembers() []raftstore.Member {
	return slices.DeleteFunc(slices.Clone(v.Store.View().Members), func(m raftstore.Member) bool { return cluster.IsGateway(m.Node) })
}

// LiveCore returns the core members that are not dead.
func (v *View) LiveCore() []tables.Member {
	return slices.DeleteFunc(v.Members(), func(m tables.Member) bool { return cluster.IsGateway(m.Node) })
}

// LiveCoreNodes returns the node IDs of LiveCore.
func (v *View) LiveCoreNodes() []string { return nodeIDs(v.LiveCore()) }

// OtherCoreNodes returns LiveCoreNodes without this node.
func (v *View) OtherCoreNodes() []string { return slices.DeleteFunc(v.Others(), cluster.IsGateway) }

func nodeIDs(members []tables.Member) (nodes []string) {
	for _, m := range members {
		nodes = append(nodes, m.Node)
	}
	return nodes
}

// Voters returns the node IDs of the Raft voters.
func (v *View) Voters() (nodes []string) {
	for _, s := range v.Store.Membership().Servers() {
		if s.Voter {
			nodes = append(nodes, s.ID)
		}
	}
	return nodes
}

// Leader returns the leader's node ID, or "" if it is unknown.
func (v *View) Leader() string { return v.Store.Leader() }

// IsLeader reports whether this node is the Raft leader.
func (v *View) IsLeader() bool { return v.Store.IsLeader() }

// Term returns the Raft term.
func (v *View) Term() uint64 { return v.Store.Term() }

// Table returns the placement of partitions.
func (v *View) Table() ring.Table { return v.Store.View().Table }

// Site returns the name of this cluster for clients and backends.
func (v *View) Site() string {
	id := v.Store.View().ClusterID
	return id[:min(8, len(id))]
}

// RestartGraceEnd returns until when clients may return after an outage of the cluster, or zero if there was none. It takes no lock,
// because channels call it for each batch. A node that ran during the outage knows of it before it regains its lease. Other nodes learn of
// it from the partition log.
func (v *View) RestartGraceEnd() time.Time {
	grace := v.env.Config.StateEvents.RestartGrace
	end := v.Membership.ColdStartPlus(grace)
	if at := v.Cluster.Returned(); !at.IsZero() && end.Before(at.Add(grace)) {
		end = at.Add(grace)
	}
	return end
}

// Requester returns a function that sends requests of one kind to other nodes.
func (v *View) Requester(kind byte) func(ctx context.Context, node string, request []byte) ([]byte, error) {
	return func(ctx context.Context, node string, request []byte) ([]byte, error) {
		return v.Cluster.Request(ctx, node, kind, request)
	}
}

// Serve answers the requests of one kind. A handler that needs to know the sender uses Cluster.HandleRequest instead.
func (v *View) Serve(kind byte, answer func(ctx context.Context, request []byte) ([]byte, error)) {
	v.Cluster.HandleRequest(kind, func(ctx context.Context, _ cluster.Peer, request []byte) ([]byte, error) { return answer(ctx, request) })
}

// Follow calls the handlers when their tables change. Handlers run in the order in which they were added.
func (v *View) Follow(handlers ...tables.Handler) {
	v.Tables.Handlers = append(v.Tables.Handlers, handlers...)
}

// Applied implements tables.Peers.
func (v *View) Applied(ctx context.Context, node string, request []byte) error {
	_, err := v.Cluster.Request(ctx, node, protocol.KindTable, request)
	return err
}

// CoreAdminAddrs returns the admin addresses of the core members that are alive.
func (v *View) CoreAdminAddrs() (addrs []string) {
	for _, m := range v.CoreMembers() {
		if addr := netaddr.Reachable(m.Admin, m.Cluster); addr != "" && m.State == raftstore.Alive {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}
