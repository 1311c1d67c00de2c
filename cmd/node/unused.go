package node

import (
	"context"

	"innkeeper/archive"
	"innkeeper/channel/replication/replicas"
	"innkeeper/cluster"
	"innkeeper/cmd/node/internal/apps/applied"
	"innkeeper/cmd/node/internal/apps/tenancy"
	"innkeeper/cmd/node/internal/attributes"
	"innkeeper/cmd/node/internal/displacement"
	"innkeeper/cmd/node/internal/publicguard"
	"innkeeper/cmd/node/internal/storage"
	"innkeeper/raftstore"
	"innkeeper/transport/admin/audit"
	"innkeeper/transport/billing/attribution"
	"innkeeper/transport/billing/coverage"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/recorder"
	"innkeeper/transport/certs/issuance"
)

// leaveUnusedCluster lets a node that once ran alone join the cluster that its configuration now describes, provided that it holds no
// user data. It runs before the node listens, so two nodes never give up their clusters for each other.
func (n *Node) leaveUnusedCluster() error {
	c := &n.cfg.Node
	if c.BootstrapExpect == 1 || len(c.Join) == 0 || n.cfg.Cluster.ID != "" {
		return nil
	}
	var former string
	done, err := raftstore.ResetUnused(c.DataDir, func(u raftstore.Unused) bool {
		if former = u.ClusterID; hasUserData(u.Rows) {
			return false
		}
		if c.BootstrapExpect < 1 {
			// This node cannot bootstrap again. Unless another cluster is running, it may be the one that the others are about to join.
			if found := cluster.FindCluster(context.Background(), n.net, n.keys, c.Join); found == "" || found == former {
				return false
			}
		}
		// A namespace with persist creates the message store when the node starts. Even an empty one describes the former cluster's partitions.
		removed, err := archive.RemoveUnused(storage.MessagesDir(c.DataDir))
		if err != nil {
			n.log.Warn("cannot check whether this node has stored messages; it stays in its single-node cluster", "err", err)
		}
		return removed
	})
	if done {
		n.log.Info("left an unused single-node cluster to join the nodes in node.join", "former_cluster", former)
	}
	return err
}

// hasUserData reports whether there are rows other than those that an idle node writes. An unknown table counts as user data.
func hasUserData(tables map[string][]raftstore.Row) bool {
	for name, rows := range tables {
		for _, row := range rows {
			switch name {
			case attributes.Table, audit.Table, replicas.Name, recorder.TableTaken:
			case publicguard.Table, issuance.Table: // the settings of a file produce them
			case meter.TableWatermark, attribution.Table, coverage.Table: // usage itself is in other tables
			case displacement.Table: // a wrong date at the first boot produces it
			case tenancy.Table: // it only lists app IDs; whatever those apps own is in other tables
			case meter.TableRows:
				if !meter.IsDocument(row.Key) { // an idle account has statements too
					return true
				}
			case applied.Table:
				if !applied.FromFiles(row.Key, row.Value) {
					return true
				}
			default:
				return true
			}
		}
	}
	return false
}
