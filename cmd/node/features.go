package node

import (
	"context"

	"innkeeper/archive/stored"
	"innkeeper/cluster"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/terms"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/centrifugo/revocation"
	"innkeeper/transport/certs/issuance"
	"innkeeper/transport/control/applied"
	"innkeeper/transport/control/provision"
	"innkeeper/transport/limits"
	"innkeeper/transport/limits/enforcer"
	"innkeeper/transport/meter"
	"innkeeper/transport/peers"
)

// newFeatures makes what follows the tables of the partition log.
func (b *boot) newFeatures(static []auth.Key) {
	b.authority = b.newAuthority(static)
	b.limits = b.newLimits()
	b.meter = b.newMeter()
	b.peers = b.newPeers()
	b.orderer = b.newOrderer()
	b.applied = b.newKeeper()
	b.centrifugo = b.newCentrifugo()
	b.tables = tables.NewFollower(tables.FollowerConfig{
		Tables: partitionLog{b.store}, Peers: clusterView{b}, Logger: b.log,
		Handlers: []tables.Handler{
			{Table: applied.Table, Apply: b.applyConfiguration},
			{Table: authority.TableApps, After: []string{applied.Table}, Apply: b.authority.ApplyApps},
			{Table: authority.TableRevocations, Apply: b.authority.ApplyRevocations},
			{Table: enforcer.Table, After: []string{authority.TableApps}, Apply: b.limits.Apply}, // accounts have limits, too
			{Table: enforcer.TableLevels, After: []string{enforcer.Table}, Apply: b.limits.ApplyLevels},
			{Table: revocation.Table, Apply: b.centrifugo.revocations.Apply},
			{Table: issuance.Table, Apply: b.applyCertificates},
			{Table: stored.TableDeletions, Apply: b.messages.ApplyDeletions},
		},
		Changed: func() { b.gateway.CredentialsChanged() },
	})
	b.cluster.HandleRequest(protocol.KindTable, func(ctx context.Context, _ cluster.Peer, question []byte) ([]byte, error) {
		return nil, b.tables.Answer(ctx, question)
	})
}

// spread returns when all nodes have applied a version of a table, or did not answer in time.
func (b *boot) spread(ctx context.Context, table string, version uint64) error {
	return b.tables.Spread(ctx, table, version)
}

func (b *boot) newAuthority(static []auth.Key) *authority.Authority {
	return authority.New(authority.Config{
		Log: partitionLog{b.store}, Keys: b.keys, Static: static, Accounts: terms.Accounts(b.node.inForce.Load().Apps), Spread: b.spread, Logger: b.log,
		Namespace: func(n auth.Namespace) (authority.Namespace, error) {
			ns, err := terms.Namespace(n)
			of := terms.Overrides(ns)
			b.messages.Prepare(terms.Persist(of))
			return of, err
		},
		LimitNewApp: func(ctx context.Context, app string) error { return b.limits.LimitNewApp(ctx, app) },
		UnlimitApp:  func(ctx context.Context, app string) error { return b.limits.UnlimitApp(ctx, app) },
		Gateway:     func() authority.Gateway { return b.gateway.Channels() }, Changed: func(before, now map[string]auth.App) {
			if b.applyDialects() {
				b.reloadRules()
				b.settingsChanged()
			}
			b.rules.Apply(before, now)
			b.memberEvents.Refresh()
		},
	})
}

func (b *boot) newLimits() *enforcer.Enforcer {
	e := enforcer.New(enforcer.Config{
		Log: partitionLog{b.store}, Cluster: clusterView{b}, Spread: b.spread, Logger: b.log,
		AskLeader: func(ctx context.Context, leader string, request []byte) ([]byte, error) {
			return b.cluster.Request(ctx, leader, protocol.KindLimits, request)
		},
		Channels:    func(has func(string) bool) int64 { return b.host.OpenNow(has) },
		Connections: func(has func(string) bool) int64 { return b.gateway.ConnectionsOf(has) },
		ChannelsOf:  func(app string) int64 { return b.host.OpenOfApp(app) }, ConnectionsOf: func(app string) int64 { return b.gateway.ConnectionsOfApp(app) },
		Open: func() (map[string]meter.Now, bool) { return b.meter.Open() }, Apps: b.authority.IDs, Accounts: b.authority.Accounts,
		NewApps: func() (limits.Entry, error) {
			settings := &b.node.inForce.Load().Limits
			own, err := settings.OfNewApps()
			return limits.Entry{Plan: settings.NewAppsPlan, Own: own}, err
		},
		Month:        func(series string, startMs int64) meter.Counters { return b.meter.Month(series, startMs) },
		RequireLevel: b.requireForRequest, Changed: b.settingsChanged, Clock: b.clock,
	})
	b.cluster.HandleRequest(protocol.KindLimits, func(_ context.Context, from cluster.Peer, request []byte) ([]byte, error) {
		return e.Answer(from.Boot, request)
	})
	return e
}

func (b *boot) newPeers() *peers.Directory {
	d := peers.New(b.id, func(ctx context.Context, node string, question []byte) ([]byte, error) {
		return b.cluster.Request(ctx, node, protocol.KindWhereabouts, question)
	})
	b.cluster.HandleRequest(protocol.KindWhereabouts, func(_ context.Context, from cluster.Peer, question []byte) ([]byte, error) {
		return d.Answer(from.Boot, question, b.gateway.Release)
	})
	return d
}

func (b *boot) newControl() *provision.Service {
	s := terms.Schema{Apps: b.node.inForce.Load().Apps, Older: b.olderNode, Level3: b.supportsLevel3}
	return provision.New(provision.Config{
		Log: partitionLog{b.store}, Apps: b.authority, Limits: b.limits, Stats: b.meter, Schema: s, Configured: s.Configured(), Adopts: b.adopts.Load(),
		Spread: b.spread, Clock: b.clock, Node: b.node.disk.NodeID(), Cluster: func() string { return b.store.View().ClusterID },
		Occupied: func(app string) bool { return b.store.HasOccupied(app) || b.store.HasChannelMembers(app) }, Logger: b.log,
	})
}
