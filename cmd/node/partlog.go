package node

import (
	"context"
	"errors"

	"innkeeper/cluster"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/ring"
	"innkeeper/cluster/tables"
	"innkeeper/raftstore"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/control/provision"
	"innkeeper/transport/limits"
	"innkeeper/transport/limits/enforcer"
	"innkeeper/transport/meter/recorder"
)

// partitionLog is the partition log as the features of the edge see it.
type partitionLog struct{ *raftstore.Store }

// Row returns a row as applied here.
func (l partitionLog) Row(table, key string) (tables.Row, bool) {
	r, ok := l.Store.Row(table, key)
	return tables.Row{Key: r.Key, Value: r.Value, Version: r.Version}, ok
}

// Rows returns all rows of a table as applied here, and the table's version.
func (l partitionLog) Rows(table string) ([]tables.Row, uint64) {
	rows, version := l.Store.Rows(table)
	list := make([]tables.Row, len(rows))
	for i, r := range rows {
		list[i] = tables.Row{Key: r.Key, Value: r.Value, Version: r.Version}
	}
	return list, version
}

// Put writes a row.
func (l partitionLog) Put(ctx context.Context, p tables.Put) (uint64, error) {
	version, err := l.Store.Put(ctx, raftstore.Put(p))
	return version, writeError(err)
}

// Swap writes a row, or removes it, unless it has changed since version was.
func (l partitionLog) Swap(ctx context.Context, p tables.Put, was uint64, remove bool) (uint64, error) {
	version, err := l.Store.Swap(ctx, raftstore.Put(p), was, remove)
	return version, writeError(err)
}

// Delete removes a row.
func (l partitionLog) Delete(ctx context.Context, table, key string) (uint64, error) {
	version, err := l.Store.Delete(ctx, table, key)
	return version, writeError(err)
}

// LastSeq is the number of the last event.
func (l partitionLog) LastSeq() uint64 { return l.View().LastSeq }

// Announce implements enforcer.Log.
func (l partitionLog) Announce(ctx context.Context, c enforcer.Change) error {
	n := raftstore.Notice{Table: c.Table, Key: c.Key, Level: byte(c.Level), About: c.About, Apps: c.Apps, Text: c.Text}
	switch {
	case c.Text == "": // no app is notified
	case c.Level == limits.Over:
		n.Kind = raftstore.LimitOver
	default:
		n.Kind = raftstore.LimitNear
	}
	return l.Notify(ctx, n)
}

// writeError is an error of a write in the terms of package tables. Its text stays.
func writeError(err error) error {
	switch {
	case errors.Is(err, raftstore.ErrExists):
		return sameText{err, tables.ErrExists}
	case errors.Is(err, raftstore.ErrInvalid):
		return sameText{err, tables.ErrInvalid}
	case errors.Is(err, raftstore.ErrUnknownOutcome), errors.Is(err, raftstore.ErrClosed):
		return &tables.Unavailable{Err: err}
	}
	return err
}

// sameText is an error that is another one as well.
type sameText struct {
	error
	is error
}

func (e sameText) Unwrap() []error { return []error{e.error, e.is} }

// clusterView is the cluster as the features of the edge see it.
type clusterView struct{ *boot }

// Self is this boot.
func (v clusterView) Self() tables.Member {
	return tables.Member{Node: v.node.disk.NodeID(), Boot: v.id}
}

// Members returns all members that are not dead.
func (v clusterView) Members() (list []tables.Member) {
	for _, x := range v.store.View().Members {
		if x.State != raftstore.Dead {
			list = append(list, tables.Member{Node: x.Node, Boot: x.Boot})
		}
	}
	return list
}

// Others returns the node ids of all members that are not dead, without this node.
func (v clusterView) Others() (list []string) {
	for _, x := range v.Members() {
		if x.Node != v.node.disk.NodeID() {
			list = append(list, x.Node)
		}
	}
	return list
}

// Applied asks another node whether it has applied a table.
func (v clusterView) Applied(ctx context.Context, node string, question []byte) error {
	_, err := v.cluster.Request(ctx, node, protocol.KindTable, question)
	return err
}

// Leader is the leader's node id, "" while it is unknown.
func (v clusterView) Leader() string { return v.store.Leader() }

// IsLeader reports whether this node is Raft's leader.
func (v clusterView) IsLeader() bool { return v.store.IsLeader() }

// Table is the placement of partitions.
func (v clusterView) Table() ring.Table { return v.store.View().Table }

// SendReport implements recorder.Cluster.
func (v clusterView) SendReport(node string, report []byte) {
	if !cluster.IsGateway(node) { // it never leads
		v.cluster.Send(node, 0, protocol.KindMeter, report)
	}
}

// Term is Raft's term.
func (v clusterView) Term() uint64 { return v.store.Term() }

// Leads reports whether this node leads and may act.
func (v clusterView) Leads() bool { return v.store.IsLeader() && v.held.Load() }

var (
	_ enforcer.Log     = partitionLog{}
	_ authority.Log    = partitionLog{}
	_ provision.Log    = partitionLog{}
	_ recorder.Log     = partitionLog{}
	_ tables.Tables    = partitionLog{}
	_ tables.Peers     = clusterView{}
	_ recorder.Cluster = clusterView{}
)
