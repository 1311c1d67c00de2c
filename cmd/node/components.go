package node

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"innkeeper/archive/stored"
	"innkeeper/channel/host"
	"innkeeper/cluster"
	"innkeeper/cluster/diskhealth"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/internal/accounting"
	"innkeeper/cmd/node/internal/appdata"
	"innkeeper/cmd/node/internal/apps"
	"innkeeper/cmd/node/internal/apps/tenancy"
	"innkeeper/cmd/node/internal/attributes"
	"innkeeper/cmd/node/internal/brake"
	"innkeeper/cmd/node/internal/channels"
	"innkeeper/cmd/node/internal/clusterview"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/cmd/node/internal/controlapi"
	"innkeeper/cmd/node/internal/debugconsole"
	"innkeeper/cmd/node/internal/delivery"
	"innkeeper/cmd/node/internal/dialects"
	"innkeeper/cmd/node/internal/displacement"
	"innkeeper/cmd/node/internal/gatewaynode"
	"innkeeper/cmd/node/internal/health"
	"innkeeper/cmd/node/internal/logadapter"
	"innkeeper/cmd/node/internal/monitor"
	"innkeeper/cmd/node/internal/observer"
	"innkeeper/cmd/node/internal/operator"
	"innkeeper/cmd/node/internal/routing"
	"innkeeper/cmd/node/internal/server"
	"innkeeper/cmd/node/internal/shutdown"
	"innkeeper/cmd/node/internal/signouts"
	"innkeeper/cmd/node/internal/storage"
	"innkeeper/cmd/node/internal/workergroups"
	"innkeeper/raftstore"
	"innkeeper/transport/admin"
	"innkeeper/transport/backend/pull"
	"innkeeper/transport/billing/coverage"
	"innkeeper/transport/billing/portal"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/telemetry/console"
)

// This file holds the steps of Node.start. A step may use only what earlier steps have built. Where an earlier component needs a later
// one, the later step calls its Bind method.

// processSkew is the clock skew of every node in this process. Only builds with the tag skewed set it.
var processSkew func() time.Duration

// testFeature adds a feature that no release has. Only builds with the tag planted set it.
var testFeature func(*component.Env, *clusterview.View, *component.Group)

// testHooks let the tests of this package wrap what one component passes to another. A nil function wraps nothing.
type testHooks struct {
	owner  func(routing.Owner) routing.Owner
	log    func(host.Log) host.Log
	events func(dispatch.EventLog) dispatch.EventLog
}

func wrapped[T any](wrap func(T) T, v T) T {
	if wrap == nil {
		return v
	}
	return wrap(v)
}

func (b *boot) openCluster(l *listeners) (err error) {
	n, env, c := b.node, b.env, b.env.Config
	b.observer = observer.New(env.Fail)
	b.takeovers = apps.NewTakeovers()
	b.regional = routing.NewRegional(env, n.role.sourceRegion)
	skew := n.sim.ClockSkew
	if skew == nil {
		skew = processSkew
	}
	b.view, err = clusterview.Open(env, clusterview.Config{
		Cluster: cluster.Config{
			NodeID: env.NodeID, BootID: env.BootID, ClusterID: cmp.Or(n.disk.ClusterID(), c.Cluster.ID), Attributes: attributes.Of(c),
			ClusterAdvertise: c.Node.ClusterAdvertise, GossipAdvertise: c.Node.GossipAdvertise, ClientAddr: n.ClientAddr(), AdminAddr: n.AdminAddr(),
			ClusterListener: l.cluster, GossipListener: l.gossip, GossipPacket: l.packet, Net: n.net, Keys: n.keys,
			Join: c.Node.Join, BootstrapExpect: c.Node.BootstrapExpect, Partitions: c.Cluster.Partitions,
			Level: int(cmp.Or(n.sim.Level, raftstore.LevelNewest)), Kinds: kindLevels, Multicast: b.regional.Node,
			Observer: b.observer, InSync: b.observer.InSync, Needed: b.observer.Needed, MayJoin: b.observer.MayJoin, Replicas: *c.Channels.Replicas,
			OnTwin:       func(err *cluster.TwinError) { env.Fail(err) },
			TrustRefused: c.Cluster.TrustRefused == nil || *c.Cluster.TrustRefused,
			Relay:        c.Cluster.Relay == nil || *c.Cluster.Relay,
			Boottime:     n.opts.Boottime, Stalled: env.Stalled, Turns: env.Turns, Logger: env.Logger,
		},
		Log: raftstore.WithTableObserver(raftstore.Config{
			NodeID: env.NodeID, Boot: env.BootID, ClusterID: c.Cluster.ID, Release: env.Release, Level: n.sim.Level,
			Disk: n.disk, DiskObserver: &n.diskRecord.Writes, Mirror: n.role.mirrorsLog, Unmirrored: gatewaynode.Unmirrored,
			Retention: c.StateEvents.Retention, RetentionMax: c.StateEvents.RetentionMax, RetentionAge: c.StateEvents.RetentionAge,
			RetentionMaxBytes: clusterview.EventRetentionBytes(env), OnFatal: env.Fail, Logger: env.Logger,
			EraseDelay: func() time.Duration { return env.Live.Load().Channels.EraseDelay },
			Standalone: c.Node.BootstrapExpect == 1, LocalOnly: Loopback(cmp.Or(c.Node.ClusterAdvertise, c.Node.ClusterListen)),
		}, b.takeovers),
		PermissionTables: appdata.PermissionTables, AdjustLog: n.sim.Log, ClockSkew: skew,
	})
	if err != nil {
		return n.awaitsGossip(err)
	}
	b.group.DeferErr(b.view.Store.Close)
	n.copies.Bind(b.view.Store)
	b.group.Go(b.view.Clock.Run, b.view.WatchLeadership, b.view.Tables.Run, b.view.ReportUpgradeObstacle)
	return nil
}

// kindLevels has the feature level of each kind of frame.
var kindLevels = protocol.KindLevels()

func (b *boot) openStorage() (err error) {
	b.storage, err = storage.Open(b.env, storage.Config{
		View: b.view, Settings: b.settings, Record: &b.node.diskRecord, FS: b.node.sim.MessageFS,
		Memory: func() diskhealth.Impairment { return b.accounting.MemoryImpairment() },
	})
	if err != nil {
		return err
	}
	b.group.DeferErr(b.storage.Close)
	return nil
}

func (b *boot) addApps() (err error) {
	b.catalog, err = apps.NewCatalog(b.env, apps.CatalogConfig{View: b.view, Takeovers: b.takeovers, AppliesFile: b.node.role.appliesFile})
	if err != nil {
		return err
	}
	b.group.Go(b.catalog.RunTakeovers)
	b.accounting = accounting.New(b.env, b.view, b.node.sim.MessageFS, &b.node.savedUsage, &b.node.uncountedUsers,
		&accounting.Customers{Index: b.catalog.Apps, Incarnations: b.catalog.Incarnations, Records: b.catalog.Accounts})
	b.observer.OnMembers(b.accounting.Meter.Joins.OnMembers)
	b.group.Go(b.accounting.Meter.Run, b.accounting.Limits.Run, b.accounting.RunBudget, b.accounting.Users.Collector.Run, b.accounting.Users.Counter.Run)
	return nil
}

func (b *boot) addChannels() error {
	hooks, store := b.node.opts.hooks, b.view.Store
	b.console = console.NewHub(cmp.Or(b.env.Name, b.env.NodeID), b.view.Clock.Now)
	b.console.IsKeyName = b.catalog.Keys.HasKey
	warnings := &debugconsole.TokenWarnings{Hub: b.console, Logger: b.env.Logger}
	b.catalog.Keys.Warn.Store(new(warnings.Report))
	b.group.Defer(b.console.Close)
	displaced := displacement.New(b.view.Log)
	b.group.Go(displaced.Run)
	b.delivery = delivery.New(b.env, delivery.Config{
		Console: b.console, Displacement: displaced, FloorMs: b.storage.Messages.Floor().UnixMs(),
		View: b.view, Catalog: b.catalog, Settings: b.settings, Events: wrapped[dispatch.EventLog](hooks.events, logadapter.EventLog{Store: store}),
	})
	b.group.Go(b.delivery.Run)
	b.brake = brake.New(b.env.CPU, b.view)
	b.group.Go(b.brake.Run)
	b.plane = channels.New(b.env, channels.Config{
		View: b.view, Regional: b.regional, Storage: b.storage, Settings: b.settings, Keys: b.catalog.Keys, Limits: b.accounting.Limits, Budget: b.accounting.Budget,
		Brake: b.brake, Rules: b.delivery.Messages, Hooks: b.delivery.Hooks, Lifecycle: b.delivery.Lifecycle, Console: b.console, AppOf: b.catalog.Apps.App,
		Log: wrapped[host.Log](hooks.log, logadapter.ChannelLog{Store: store, Downtime: &coverage.Downtime{Log: b.view.Log}}), WrapOwner: hooks.owner,
		UserConnected: b.accounting.Users.Collector.Note, Displacement: displaced, CheckTime: b.delivery.CheckTime,
	})
	b.group.Go(b.plane.Shedder.Run, b.plane.Closures.Index.Run, b.plane.Closures.Removals.Run, b.plane.JobStates.Run)
	b.group.Defer(b.plane.Close)
	b.group.Defer(b.delivery.Close)
	b.observer.OnMembers(b.plane.Peers.Members)
	b.storage.Bind(b.plane.Host)
	return b.delivery.Bind(b.plane)
}

func (b *boot) addOperations() error {
	n := b.node
	b.health = health.New(b.env, b.view, b.storage, b.plane.Host, n.keys)
	b.monitor = monitor.New(b.env, monitor.Config{
		View: b.view, Health: b.health, Storage: b.storage, Catalog: b.catalog, Accounting: b.accounting, Plane: b.plane, Delivery: b.delivery,
		Certs: n.certs, Security: n.security, LostLogLines: n.opts.LostLogLines, Settings: b.settings,
	})
	b.operator = operator.New(b.env, operator.Config{
		View: b.view, Meter: b.accounting.Meter, Dispatcher: b.delivery.Dispatcher, Apps: b.catalog.AppsAfter, BeginDrain: n.beginDrain,
		PastUsage: b.accounting.PastUsage, AwaitOwners: apps.Owners{Catalog: b.catalog}.Await,
	})
	b.shutdown = shutdown.New(b.env, shutdown.Config{
		View: b.view, Gateway: b.plane.Gateway, PastUsage: b.accounting.PastUsage, Usage: b.accounting.Meter.Flusher, Transfer: b.operator.TransferWithin,
		LastCopies: b.storage.Messages.LastCopies, HealthChecked: b.health.Checked, Users: b.accounting.Users.Collector,
		DrainRequests: func(ctx context.Context, quiet time.Duration) error { return b.server.Drain(ctx, quiet) },
	})
	return nil
}

func (b *boot) addDialects() error {
	b.dialects = dialects.New(b.env, dialects.Config{
		View: b.view, Health: b.health, Catalog: b.catalog, Accounting: b.accounting, Settings: b.settings,
		Gateway: b.plane.Gateway, Overview: b.monitor.Overview, Closures: b.plane.Closures,
	})
	b.group.Go(b.dialects.Run)
	b.group.Defer(b.dialects.Close)
	return nil
}

func (b *boot) addReconciler() error {
	b.reconciler = apps.NewReconciler(b.env, apps.ReconcilerConfig{
		View: b.view, Catalog: b.catalog, Settings: b.settings, Messages: b.storage.Messages, Limits: b.accounting.Limits,
		Host: b.plane.Host, Gateway: b.plane.Gateway, Rules: b.delivery.ForReconciler(), Dialects: b.dialects,
	})
	b.group.Go(b.reconciler.Run)
	b.accounting.Bind(accounting.Sources{
		Host: b.plane.Host, Gateway: b.plane.Gateway, Requests: b.dialects.Requests.Read, LimitsChanged: b.reconciler.SettingsChanged,
		Deliveries: b.delivery.Memory, WorkerApps: func() []string { return b.workers.ActiveApps() },
	})
	erasers := appdata.Erasers{Messages: b.storage.Messages.ApplyDeletions, Attempts: b.delivery.ApplyDeletions}
	b.view.Follow(tables.Handler{Table: stored.TableDeletions, Update: erasers.Erase})
	b.view.Tables.Changed = func(table string, changes tables.Changes) {
		b.accounting.TableChanged(table, changes)
		apps, all := appdata.AffectedClients(table, changes)
		if all {
			b.plane.Gateway.CredentialsChanged()
		}
		b.plane.Gateway.AppCredentialsChanged(apps...)
	}
	b.observer.OnLease(b.reconciler.TrimMessages)
	b.observer.OnLease(b.plane.Host.StoreReplicas)
	return nil
}

func (b *boot) addTenancy() error {
	b.tenancy = appdata.New(b.env, appdata.Config{
		View: b.view, Catalog: b.catalog, Messages: b.storage.Messages, Host: b.plane.Host, Gateway: b.plane.Gateway, Forget: b.dialects.Pusher.Forget,
		Users: b.accounting.Users.Counter,
	})
	b.group.Go(b.tenancy.Run)
	b.catalog.BindTenancy(b.tenancy)
	return nil
}

func (b *boot) addServer() error {
	n := b.node
	n.certs.StartACME(b.env, b.view, &b.group, b.observer.OnLease)
	signedOut, err := signouts.Open(b.view.Log, b.view.Standing, b.view.Clock.Now, b.env.Config.Node.DataDir)
	if err != nil {
		return err
	}
	b.group.Go(signedOut.Run)
	b.server = server.New(b.env, server.Config{
		View: b.view, Health: b.health, Storage: b.storage, Keys: b.catalog.Keys, Gateway: b.plane.Gateway, Brake: &b.brake.Brake,
		Dialects: b.dialects, Monitor: b.monitor, Operator: b.operator, Certs: n.certs, Security: n.security, TrustAdmin: n.sim.TrustAdmin,
		HasApp: b.catalog.Apps.HasApp, SignedOut: signedOut, LocalToken: n.localToken, Closures: b.plane.Closures.Index,
	})
	controlAPI := controlapi.New(b.env, controlapi.Config{
		View: b.view, Catalog: b.catalog, Accounting: b.accounting, Monitor: b.monitor, Tenancy: b.tenancy, Undelivered: b.delivery.Inspector.Undelivered,
		Reconciler: b.reconciler, Messages: b.storage.Messages, Reload: n.opts.Reload, Overridden: n.opts.Overridden, WebhookRules: b.delivery.WebhookRules,
		Dispatcher: b.delivery.Dispatcher, RefusePlaceholders: n.opts.RefusePlaceholders,
	})
	b.server.ExtendControl(controlAPI.Extend, b.delivery.Inspector.Extend)
	b.server.HandleClient(portal.Serves, controlAPI.Portal())
	b.server.HandleAdmin(admin.Closures{Service: b.plane.Closures, HasApp: b.catalog.Apps.HasApp}.Routes()...)
	b.group.Go(controlAPI.IssueStatements)
	b.server.Metrics.MustRegister(admin.MulticastCollector(b.regional.Stats), b.plane.OverloadCollector(b.view.Cluster))
	b.reconciler.OnConfig(b.server.RebuildAdmin)
	return nil
}

func (b *boot) addWorkerGroups() error {
	b.workers = workergroups.New(b.env, workergroups.Config{
		View: b.view, Keys: b.catalog.Keys, Gateway: b.plane.Gateway, REST: b.dialects.Ably.REST, Server: b.server, Stale: b.health.Stale,
		Reserved:     func(app string) bool { return b.catalog.Incarnations.Of(app).State != tenancy.Idle },
		ServesPusher: b.dialects.Pusher.Serves, Apps: b.catalog.AppsAfter, App: b.catalog.Apps.App,
		Stores: b.reconciler.StoresTurns, Host: b.plane.Host,
	})
	b.group.Go(b.workers.Run, channels.FreshQuestions{Log: b.view.Store.Workers(), Host: b.plane.Host, Clock: b.view.Clock}.Run)
	return nil
}

func (b *boot) addConsole() error {
	debugconsole.Register(b.env, debugconsole.Config{
		Hub: b.console, View: b.view, Gateway: b.plane.Gateway, Server: b.server, Keys: b.catalog.Keys, HasApp: b.catalog.Apps.HasApp,
		ServesPusher: b.dialects.Pusher.Serves, Events: b.monitor.Overview.Events, Stopping: b.health.Stopping,
	})
	return nil
}

func (b *boot) addPullAPI() error {
	p := pull.New(pull.Config{
		Source:  logadapter.PullSource{EventLog: logadapter.EventLog{Store: b.view.Store}, NodeStanding: b.view.Standing},
		Members: b.reconciler.MemberEvents, Rule: b.delivery.Dispatcher.Wants, Authorize: b.dialects.Ably.AuthorizeReader,
		Watch: b.view.Lease.Watch, Logger: b.env.Logger,
	})
	b.server.HandleClient(server.Path("/events"), http.HandlerFunc(p.Events))
	b.server.HandleClient(server.Path("/occupied"), http.HandlerFunc(p.Occupied))
	b.server.HandleClient(server.Path("/members"), http.HandlerFunc(p.Members))
	return nil
}

func (b *boot) addTestFeature() error {
	if testFeature != nil {
		testFeature(b.env, b.view, &b.group)
	}
	return nil
}
