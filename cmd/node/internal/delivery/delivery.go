// Package delivery wires a rules.Keeper to the configuration, and to the engines that serve rules: one for the events in the partition log,
// one for channel messages, and the before-publish hooks.
package delivery

import (
	"context"
	"time"

	"innkeeper/archive"
	"innkeeper/channel"
	"innkeeper/channel/event"
	"innkeeper/channel/frame"
	"innkeeper/channel/host"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/internal/apps"
	"innkeeper/cmd/node/internal/channels"
	"innkeeper/cmd/node/internal/clusterview"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/cmd/node/internal/displacement"
	"innkeeper/cmd/node/internal/liveconfig"
	"innkeeper/cmd/node/internal/logadapter"
	"innkeeper/transport/backend/hook"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/deadletter"
	"innkeeper/transport/dispatch/events"
	"innkeeper/transport/dispatch/inspect"
	"innkeeper/transport/dispatch/messages"
	"innkeeper/transport/dispatch/rules"
	"innkeeper/transport/telemetry/console"
)

// automaticPatience is how long open requests may delay a transfer that the cluster has decided on, such as to the preferred region.
const automaticPatience = 2 * time.Second

// Config holds the dependencies of a Delivery.
type Config struct {
	View     *clusterview.View
	Catalog  *apps.Catalog
	Settings *liveconfig.ChannelSettings
	Console  *console.Hub
	// Events is the partition log as the dispatcher sees it.
	Events dispatch.EventLog
	// FloorMs is rules.Facts.FloorMs.
	FloorMs      int64
	Displacement *displacement.Record
}

// Delivery is needed by the data plane and also reads from it, so Bind must be called before the cluster starts.
type Delivery struct {
	Lifecycle *rules.Lifecycle
	Messages  *messages.Engine
	Hooks     *hook.Set
	SetBack   *rules.SetBack

	// These are set by Bind.
	Rules      *rules.Keeper
	Dispatcher *events.Dispatcher
	Inspector  *inspect.Service

	env     *component.Env
	cfg     Config
	local   localChannels
	letters *deadletter.Store

	deletionsSeen uint64 // the version up to which ApplyDeletions has acted
}

// New returns a Delivery that serves no rules yet.
func New(env *component.Env, cfg Config) *Delivery {
	view := cfg.View
	d := &Delivery{env: env, cfg: cfg, SetBack: rules.LoadSetBack(rulesDir(env), view.Clock, env.Logger)}
	d.Lifecycle = &rules.Lifecycle{
		Of: d.hasLifecycle, AppsAPI: env.Config.Auth.AppsAPI,
		Gateway: func() rules.Gateway { return d.local.Client }, Site: view.Site,
	}
	d.letters = deadletter.NewStore(view.Log, view.Log)
	d.Messages = messages.New(messages.Config{
		CountStore: &messages.CountStoreConfig{
			Log: view.Log, Owner: func() messages.Owner { return d.local.host }, Settled: node{d}.Settled,
			Upgraded: func() bool { return view.Store.Levels().Upgraded() },
		},
		Source: &d.local, Backlog: &d.local, Keeps: d.retention, Letters: d.letters,
		Debounce: env.Config.Channels.OccupancyInterval, Report: d.Lifecycle.ReportRule,
		Dial: env.Dial, Site: view.Site, Clock: view.Clock, Console: cfg.Console, Tracer: env.Tracer, Logger: env.Logger,
	})
	d.Hooks = hook.NewSet(hook.Config{Dial: env.Dial, Site: view.Site, Clock: view.Clock, Console: cfg.Console, Logger: env.Logger})
	return d
}

// Bind completes the Delivery, and activates the rules of the configuration.
func (d *Delivery) Bind(plane *channels.Plane) error {
	env, view := d.env, d.cfg.View
	d.local = localChannels{plane.Client(), plane.Host}
	var err error
	d.Dispatcher, err = events.New(events.Config{
		Log: d.cfg.Events, Parked: view.Log, Settled: node{d}.Settled,
		Counts: d.local.counts, Occupied: logadapter.EventLog{Store: view.Store}.OccupiedSnapshot, Report: d.Lifecycle.ReportRule,
		Holds: view.Cluster.LeaseHeld, Dial: env.Dial, Site: view.Site, Clock: view.Clock, Console: d.cfg.Console, Tracer: env.Tracer, Logger: env.Logger,
	})
	if err != nil {
		return err
	}
	d.Rules = rules.New(rules.Config{
		Node: node{d}, Log: view.Log, EventLog: d.cfg.Events, Events: d.Dispatcher, Messages: d.Messages, Hooks: d.Hooks, Lifecycle: d.Lifecycle,
		Dir: rulesDir(env), Clock: view.Clock, Logger: env.Logger, SetBack: d.SetBack, FloorMs: d.cfg.FloorMs, AheadUntilMs: d.cfg.Displacement.EndMs,
	})
	var configured []string // the reconciler adds the stored apps
	for _, app := range env.Live.Apps() {
		configured = append(configured, app.ID)
	}
	if _, err := d.Rules.Update(configured); err != nil {
		return err
	}
	view.Follow(tables.Handler{Table: messages.CountTable, Update: d.Messages.CountStoreChanged})
	view.Follow(tables.Handler{Table: deadletter.Table, Update: d.Messages.LettersChanged})
	view.Follow(tables.Handler{Table: event.RestoreTable, Update: d.Messages.RestoresChanged})
	view.Follow(tables.Handler{Table: messages.CountTable, Update: d.Rules.StartsChanged})
	view.Follow(tables.Handler{Table: rules.WebhookTable, Update: d.Rules.WebhooksChanged})
	view.OnLeadership(d.lead)
	view.Membership.HandOver = func(ctx context.Context) func() { return d.Dispatcher.HandOver(ctx, automaticPatience) }
	d.Inspector = inspect.New(inspect.Config{
		Dispatcher: d.Dispatcher, NodeRules: d.NodeRules(), Messages: d.Messages, Node: env.NodeID, Others: view.Others, Leader: view.Leader,
		Letters: d.letters, Ask: view.Requester(protocol.KindDelivery),
	})
	view.Serve(protocol.KindDelivery, d.Inspector.Answer)
	return nil
}

// Run performs the writes and the timed changes of the rules, until ctx ends. Call it after Bind.
func (d *Delivery) Run(ctx context.Context) { d.Rules.Run(ctx) }

// lead starts or stops the dispatcher. A leader has caught up, so the rules of Pusher webhooks have their final IDs before it starts.
func (d *Delivery) lead(leads bool) {
	if !leads {
		d.Dispatcher.Lead(false) // first, because the keeper may be waiting for the disk
	}
	if leads || d.cfg.View.Lease.CaughtUp() {
		d.Rules.CatchUp(leads)
	}
	d.Dispatcher.Lead(leads)
}

// Close stops all deliveries.
func (d *Delivery) Close() {
	if d.Dispatcher != nil {
		d.Dispatcher.Close()
	}
	d.Messages.Close()
	d.Hooks.Close()
}

// ForReconciler returns what the reconciler needs to change the rules. Call it after Bind.
func (d *Delivery) ForReconciler() apps.Rules {
	return apps.Rules{Keeper: d.Rules, Lifecycle: d.Lifecycle, Tapped: d.Messages.Wants, ReadsHistory: d.Messages.ReadsHistory, HasMemberRule: d.Dispatcher.HasMemberRule}
}

// Memory returns the bytes that deliveries charge to each app.
func (d *Delivery) Memory() map[string]int64 {
	apps := d.Dispatcher.Memory()
	for app, bytes := range d.Messages.Memory() {
		apps[app] += bytes
	}
	return apps
}

// retention returns how long a channel keeps messages for rules.
func (d *Delivery) retention(app, name string) time.Duration {
	s := d.cfg.Settings.Of(app, name)
	if s.Persist != (channel.Persist{}) {
		return max(s.Persist.Age, archive.BacklogAge)
	}
	return s.Retention
}

// localChannels is the data plane as rules read it.
type localChannels struct {
	channels.Client
	host *host.Host
}

func (c *localChannels) counts(ctx context.Context, app, name string) (frame.Counts, error) {
	r, err := c.Query(ctx, app, name)
	return r.Counts, err
}

func (c *localChannels) Delivered(part uint32, epoch uint64, app, name, serial string) {
	c.host.Delivered(part, epoch, app, name, serial)
}

func (c *localChannels) DeliveredBy(part uint32, epoch uint64, app, name string, rule channel.RuleKey, position string) {
	c.host.DeliveredBy(part, epoch, app, name, rule, position)
}

func (c *localChannels) RulePosition(app, name string, rule channel.RuleKey) (position string, complete bool) {
	return c.host.RulePosition(app, name, rule)
}

func (c *localChannels) ReportUndelivered(ctx context.Context, app string) bool {
	return c.host.ReportUndelivered(ctx, app)
}

func (c *localChannels) SentOnDisk(app, name string) string { return c.host.SentOnDisk(app, name) }

func (c *localChannels) Counted(part uint32, epoch uint64, app, name string, counts frame.Counts) {
	c.host.Counted(part, epoch, app, name, counts)
}

// CheckTime is host.Config.CheckTime.
func (d *Delivery) CheckTime(nowMs int64) {
	d.Messages.NoteTime(nowMs, d.SetBack.Precedes(nowMs))
	d.SetBack.Check(nowMs)
}

// rulesDir returns rules.Config.Dir.
func rulesDir(env *component.Env) string {
	if env.Config.Node.IsGateway() {
		return ""
	}
	return env.Config.Node.DataDir
}
