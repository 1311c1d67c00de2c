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
		File: func() applied.File {
			apps := *b.node.file.Load()
			return applied.File{Digest: config.AppsDigest(apps), Apps: func() (json.RawMessage, error) { return json.Marshal(config.AppRecords(apps)) }}
		},
	})
}

// nodes are the ids of all members that are not dead.
func (b *boot) nodes() (list []string) {
	for _, m := range (clusterView{b}).Members() {
		list = append(list, m.Node)
	}
	return list
}

// appsInForce are the apps that were applied to the whole cluster, or those of this node's file.
func (b *boot) appsInForce(file []config.App) []config.App {
	s, err := b.applied.State()
	self, digest := b.node.disk.NodeID(), config.AppsDigest(file)
	if err == nil {
		b.adopts.Store(s.Apps != nil || s.Changed(self, digest))
	}
	if err == nil && s.Own(self, digest) {
		return file
	}
	var apps []config.App
	if err == nil {
		apps, err = terms.Applied(s.Apps.Apps)
	}
	if err != nil {
		b.log.Error("the apps that are in force in the cluster cannot be read; this node keeps those it has. Upgrade it if others run a later version", "err", err)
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
	b.log.Info("the apps in force have changed for the whole cluster", "changed", strings.Join(config.Changes(*was, now), ", "))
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
