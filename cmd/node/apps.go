package node

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/terms"
	"innkeeper/transport/control/applied"
)

// newKeeper makes what has the cluster agree on the apps of configuration files.
func (b *boot) newKeeper() *applied.Keeper {
	return applied.New(applied.Config{
		Log: partitionLog{b.store}, Node: b.node.disk.NodeID(), Name: b.node.name(), Members: b.nodes, Older: b.olderNode, Spread: b.spread, Logger: b.log,
		AllNodes: b.allNodes, Clock: b.clock, File: func() applied.File { return fileOf(*b.node.file.Load()) },
	})
}

func fileOf(apps []config.App) applied.File {
	return applied.File{Digest: config.AppsDigest(apps), Apps: func() (json.RawMessage, error) { return json.Marshal(config.AppRecords(apps)) }}
}

// allNodes returns the ids of all core members, including dead ones.
func (b *boot) allNodes() (list []string) {
	for _, m := range b.coreMembers() {
		list = append(list, m.Node)
	}
	return list
}

// nodes are the ids of all core members that are not dead.
func (b *boot) nodes() (list []string) {
	for _, m := range b.liveCore() {
		list = append(list, m.Node)
	}
	return list
}

// appsInForce are the apps that were applied to the whole cluster, or those of this node's file.
func (b *boot) appsInForce(file []config.App) []config.App {
	s, err := b.applied.State()
	self, own := b.node.disk.NodeID(), fileOf(file)
	if err == nil {
		b.adopts.Store(s.Apps != nil || s.Changed(self, own.Digest))
	}
	// A gateway node never applies its file to the cluster, so it uses the file only while nothing has been applied.
	if err == nil && s.Own(self, own.Digest) && !b.applied.Rejects(s, own) && (!b.isGateway() || s.Apps == nil) {
		return file
	}
	var apps []config.App
	if err == nil {
		apps, err = terms.Applied(s.Apps.Apps)
	}
	if err != nil {
		b.log.Error("cannot read the cluster's apps; keeping the current ones. Upgrade this node if others run a later version", "err", err)
		return b.node.inForce.Load().Apps
	}
	return b.usable(apps)
}

// applyConfiguration brings the apps into force that were applied to the whole cluster. It returns when keys and rules are.
func (b *boot) applyConfiguration([]tables.Row) {
	if b.replaceApps() {
		b.useConfig()
		b.reloadRules()
		nudge(b.reload) // for the rest
	}
	b.applied.Look()
	b.levelGate.Changed()
}

func (b *boot) replaceApps() (changed bool) {
	n := b.node
	n.reloading.Lock()
	defer n.reloading.Unlock()
	was, adopted := n.inForce.Load(), b.adopts.Load()
	now := *was
	if now.Apps = b.appsInForce(*n.file.Load()); reflect.DeepEqual(was.Apps, now.Apps) {
		return adopted != b.adopts.Load()
	}
	n.inForce.Store(&now)
	b.log.Info("the cluster's apps have changed", "changed", strings.Join(config.Changes(*was, now), ", "))
	return true
}

// filesDiffer are the nodes whose configuration files have other apps than those in force.
func (b *boot) filesDiffer() []string {
	s, err := b.applied.State()
	if err != nil {
		return nil
	}
	return slices.Clip(s.Differ(b.nodes()))
}

func (b *boot) fileStale() bool { return slices.Contains(b.staleFiles(), b.node.disk.NodeID()) }

// staleFiles returns the nodes whose configuration files are ignored because other apps are in force in the whole cluster.
func (b *boot) staleFiles() []string {
	if s, err := b.applied.State(); err == nil && s.Apps != nil {
		return s.Differ(b.nodes())
	}
	return nil
}
