// Package channels builds the data plane of a node: the host, which owns channels, the gateway, which holds client connections, and the
// router between them.
package channels

import (
	"context"
	"time"

	"innkeeper/channel/backpressure"
	"innkeeper/channel/frame"
	"innkeeper/channel/host"
	"innkeeper/cluster"
	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/cmd/node/internal/brake"
	"innkeeper/cmd/node/internal/clusterview"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/cmd/node/internal/liveconfig"
	"innkeeper/cmd/node/internal/routing"
	"innkeeper/cmd/node/internal/storage"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/auth"
	"innkeeper/transport/backend/closures"
	"innkeeper/transport/backend/hook"
	"innkeeper/transport/backend/workers/viewers"
	"innkeeper/transport/billing/quota"
	"innkeeper/transport/dispatch/messages"
	"innkeeper/transport/dispatch/rules"
	"innkeeper/transport/gateway"
	"innkeeper/transport/gateway/peers"
	"innkeeper/transport/limits/budget"
	"innkeeper/transport/limits/resources"
	"innkeeper/transport/telemetry/console"
	"innkeeper/transport/telemetry/tracing/hops"
	"innkeeper/transport/ws"
)

// slowClientBytes is how much may be queued for a client while the node is low on memory.
const slowClientBytes = 64 << 10

// Config holds the dependencies of the data plane.
type Config struct {
	// UserConnected is gateway.Config.UserConnected.
	UserConnected func(app, user string)
	// Displacement and CheckTime are as in host.Config.
	Displacement host.Displacement
	CheckTime    func(nowMs int64)

	View      *clusterview.View
	Regional  *routing.Regional
	Storage   *storage.Storage
	Settings  *liveconfig.ChannelSettings
	Keys      *auth.Keys
	Limits    *quota.Enforcer
	Budget    *budget.Manager
	Brake     *brake.Controller
	Rules     *messages.Engine
	Hooks     *hook.Set
	Lifecycle *rules.Lifecycle
	Console   *console.Hub

	// AppOf returns the app that is in effect under an ID. It must not block.
	AppOf func(id string) *definition.App
	// Log is the partition log as the host sees it.
	Log host.Log
	// WrapOwner lets tests observe the frames that the host receives from gateways. It may be nil.
	WrapOwner func(routing.Owner) routing.Owner
}

// Plane is the host and the gateway of one boot.
type Plane struct {
	Host      *host.Host
	Gateway   *gateway.Gateway
	Shedder   *backpressure.Shedder
	Peers     *peers.Directory
	Hops      *hops.Recorder // nil if tracing is off
	Closures  *closures.Service
	JobStates *viewers.Feed

	stopShedding     func()
	releaseJobSource func()
}

// New builds the data plane. The gateway refuses clients until the node holds a lease.
func New(env *component.Env, cfg Config) *Plane {
	view, router := cfg.View, routing.New(env, cfg.View)
	cfg.Regional.Bind(router)
	p := &Plane{Hops: hops.New(env.Tracer), Peers: peers.New(env.BootID, view.Requester(protocol.KindWhereabouts))}
	p.Shedder = newShedder(cfg)
	p.Closures = newClosures(env, view, p)
	jobSource, release := newJobSource(env, view)
	p.JobStates, p.releaseJobSource = viewers.NewFeed(jobSource, env.Logger), release
	p.Gateway = newGateway(env, cfg, router, p)
	p.Gateway.Fence(false)
	p.Host = newHost(env, cfg, router, p)

	var owner routing.Owner = p.Host
	if cfg.WrapOwner != nil {
		owner = cfg.WrapOwner(owner)
	}
	router.Bind(routing.Receivers{Owner: p.Hops.Owner(owner), Host: p.Host, Gateway: p.Gateway, Hops: p.Hops})
	view.Serve(protocol.KindRelay, p.Gateway.Relay().Answer)
	view.Cluster.HandleRequest(protocol.KindWhereabouts, func(_ context.Context, from cluster.Peer, request []byte) ([]byte, error) {
		return p.Peers.Answer(from.Boot, request, p.Gateway.Release)
	})
	p.stopShedding = env.Resources.Relieve(func() {
		if n := p.Gateway.Shed(slowClientBytes); n > 0 {
			env.Logger.Warn("disconnecting slow clients: the node is low on memory", "clients", n)
		}
	})
	return p
}

func newHost(env *component.Env, cfg Config, router *routing.Router, p *Plane) *host.Host {
	view, c, shedder, traces := cfg.View, env.Config, p.Shedder, p.Hops
	jobs := fences{view.Store.Workers(), view.Clock}
	return host.New(host.Config{
		Self: env.Self(), Series: env.BootID, Partitions: c.Cluster.Partitions, Replicas: *c.Channels.Replicas, MinReplicas: c.Channels.MinReplicas,
		Gateways: traces.Gateways(shedder), Multicaster: shedder.Multicaster(), Hosts: router, Congested: congested(view.Cluster, env.Resources),
		Unlinked: func(node string) bool { return view.Cluster.Session(node) == 0 },

		Log: traces.Log(cfg.Log), Expedite: view.Store.Channels().Expedite, Members: view.Store.Channels().Members, Regions: view.Store.Channels().Regions,
		Lease: lease{view.Cluster}, Clock: view.Clock, RestartGraceUntil: view.RestartGraceEnd, RestartGrace: c.StateEvents.RestartGrace,
		Archive: cfg.Storage.Archive(), Backlog: cfg.Storage.Messages, Records: cfg.Storage.Replicas, RuleNotifier: cfg.Rules,
		Settings: withClosures(cfg.Settings.Of, p.Closures.Index), AwaitSettings: view.Tables.WaitCurrent,
		Incarnation: cfg.Storage.Messages.Incarnation, Floor: cfg.Storage.Messages.Floor(), Reserve: cfg.Storage.Messages.Reserve,
		Displaced: cfg.Storage.Messages.Reserved(), Displacement: cfg.Displacement, CheckTime: cfg.CheckTime,

		CheckFence: jobs.check, WritesAsClient: jobs.writesAsClient, Wakes: wakes{jobs.log},
		Admission: admission{cfg.Limits, cfg.Budget, env.Resources}, Budget: cfg.Budget, OpenChanged: cfg.Limits.Limiters.UsageChanged,
		CountPublished: p.Gateway.CountPublished, Logger: env.Logger, Turns: env.Turns,
	})
}

func newGateway(env *component.Env, cfg Config, router *routing.Router, p *Plane) *gateway.Gateway {
	view, c, directory := cfg.View, env.Config, p.Peers
	nodes := &peers.Nodes{Directory: directory, Request: view.Requester(protocol.KindRelay)}
	return gateway.New(gateway.Config{
		NodeID: env.NodeID, Boot: env.BootID, Partitions: c.Cluster.Partitions, Owners: router, Peers: directory, Nodes: nodes,
		Auth: cfg.Keys, Limiters: cfg.Limits.Limiters, Quotas: cfg.Limits.Quotas, MaxChannels: c.Channels.PerConnection, Inflight: env.Resources.Inflight(),
		Lifecycle: cfg.Lifecycle.Of, Hooks: cfg.Hooks.For, Brake: &cfg.Brake.Brake, Grace: cfg.Brake.Grace, AdmitClient: cfg.Budget.AdmitClient,
		Standing: view.Standing, Watch: view.Lease.Watch, ChannelLimitReached: env.Findings.ChannelLimitReached, UserConnected: cfg.UserConnected,
		Features: view.Log, Closed: p.Closures, JobStates: p.JobStates, AcceptsChains: c.Channels.Retention >= gateway.ChainRetention,
		ReconnectGrace: terms.ReconnectGrace(c.StateEvents), TrustedProxies: c.Node.Proxies(),
		StreamLifetime: c.Node.StreamLifetime, ProxiedStreamLifetime: c.Node.ProxiedStreamLifetime, Now: view.Clock.Now,
		LossGrace:  func(app, channel string) time.Duration { return cfg.Settings.Of(app, channel).LossGrace },
		MaxMembers: func(app, channel string) int { return cfg.Settings.Of(app, channel).MembersMax },
		ChannelSettings: func(app, channel string) gateway.ChannelSettings {
			return terms.GatewaySettings(cfg.AppOf(app), channel)
		},
		Compression: ws.Compression{Enabled: c.WebSocket.Compression, Level: c.WebSocket.CompressionLevel, MinSize: c.WebSocket.CompressionMinSize},
		Logger:      env.Logger, Console: cfg.Console, Tracer: env.Tracer, Turns: env.Turns, QueueDelay: view.Cluster.Congestion().QueueDelay,
	})
}

// Close disconnects all clients and closes all channels.
func (p *Plane) Close() {
	p.stopShedding()
	p.Gateway.Close()
	p.Host.Close()
	p.releaseJobSource()
}

// Client serves the components that need both the local gateway and requests to the owners of channels.
type Client struct {
	*gateway.Gateway
	*gateway.Channels
}

// Client returns the Client of the gateway.
func (p *Plane) Client() Client { return Client{p.Gateway, p.Gateway.InternalChannels()} }

// lease implements host.Lease.
type lease struct{ *cluster.Cluster }

func (l lease) Held() bool { return l.LeaseHeld() }

// admission implements host.Admission. It checks this node's memory first, and then the limits of the app and its account.
type admission struct {
	*quota.Enforcer
	budget *budget.Manager
	guard  *resources.Guard
}

func (a admission) Limited(app string) bool {
	return a.guard.Short(resources.Channel) || a.budget.Exhausted(app) || a.Enforcer.Limited(app)
}

func (a admission) Ask(app string, done func(frame.Refusal)) {
	if refusal := a.budget.Admit(app, 0, true); refusal != frame.Accepted {
		done(refusal)
		return
	}
	if a.guard.Admit(resources.Channel, 0) != nil {
		done(frame.Busy)
		return
	}
	a.Enforcer.Ask(app, done)
}
