package node

import (
	"net/http"

	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/attributes"
	"innkeeper/cmd/node/internal/gatewaynode"
	"innkeeper/raftstore"
)

// role is everything that differs between a core node and a gateway node.
type role struct {
	newDisk      func() raftstore.Disk // replaces the data directory; nil on a node that has one
	gossips      bool
	mirrorsLog   bool   // it copies the partition log from a core node instead of running Raft
	appliesFile  bool   // the apps of its file can be applied to the whole cluster
	sourceRegion string // the region from which it sends the frames of its channels, if any

	addComponents func(*boot) error
}

func roleOf(cfg *config.Config) role {
	if cfg.Node.IsGateway() {
		return role{newDisk: gatewaynode.NewDisk, mirrorsLog: true, addComponents: addGatewayComponents}
	}
	return role{gossips: true, appliesFile: true, sourceRegion: attributes.Of(cfg).Region, addComponents: addCoreComponents}
}

// addCoreComponents adds the tasks that need a disk or a vote, and serves the requests that gateway nodes forward.
func addCoreComponents(b *boot) error {
	if !b.view.Store.Membership().HasState() {
		b.group.Go(b.health.TrackJoin())
	}
	b.group.Go(b.storage.WatchDisk, b.catalog.RunApplied, b.monitor.Overview.Run, b.monitor.Run)
	b.group.Go(b.server.Task(b.view.Cluster.ForwardListener(), b.workers.Forwarded(gatewaynode.Forwarded(http.HandlerFunc(b.server.ServeNative)))))
	b.group.Go(b.dialects.Outboxes.Run, b.storage.JobErrors.Run)
	b.monitor.Outboxes.Store(b.dialects.Outboxes)
	return nil
}

// addGatewayComponents forwards the client requests that need the partition log, and limits the admin API to what concerns this node.
func addGatewayComponents(b *boot) error {
	view, fail, logger := b.view, b.dialects.Ably.REST.Fail, b.env.Logger
	view.Cluster.ForwardListener().Close()
	b.group.Go(b.monitor.Run)
	b.server.WrapNative(func(local http.Handler) http.Handler { return gatewaynode.Forward(view.Cluster, local, fail, logger) })
	b.server.ServeGatewayRoutes(gatewaynode.RefuseAdmin(view.CoreAdminAddrs))
	return nil
}
