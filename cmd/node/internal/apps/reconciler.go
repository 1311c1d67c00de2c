package apps

import (
	"context"
	"sync"
	"time"

	"innkeeper/archive/stored"
	"innkeeper/channel"
	"innkeeper/channel/host"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/internal/clusterview"
	"innkeeper/cmd/node/internal/compat"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/cmd/node/internal/liveconfig"
	"innkeeper/cmd/node/internal/memberevents"
	"innkeeper/cmd/node/internal/rotation"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/raftstore"
	"innkeeper/transport/admin/control/accounts"
	"innkeeper/transport/admin/control/applied"
	"innkeeper/transport/admin/control/tenancy"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/dispatch/rules"
	"innkeeper/transport/gateway"
	"innkeeper/transport/limits/enforcer"
)

// Rules is what a Reconciler needs of the delivery of events.
type Rules struct {
	Set       *rules.Set
	Lifecycle *rules.Lifecycle
	// Tapped returns what rules want to receive from a channel.
	Tapped func(app, name string) channel.RuleSources
	// HasMemberRule reports whether an app has an enabled rule for member events.
	HasMemberRule func(app string) bool
}

// Dialects is what a Reconciler needs of the client protocols.
type Dialects interface {
	// Update passes on apps whose sections or outboxes have changed. It returns the apps that are served differently now.
	Update([]terms.DialectApp) (affected []string)
	// ChannelSettings adds the settings of the dialects to those of the namespaces.
	ChannelSettings(native func(app, name string) channel.Settings) func(app, name string) channel.Settings
}

// ReconcilerConfig holds the components to which a Reconciler applies changes.
type ReconcilerConfig struct {
	View     *clusterview.View
	Catalog  *Catalog
	Settings *liveconfig.ChannelSettings
	Messages *stored.Messages
	Limits   *enforcer.Enforcer
	Host     *host.Host
	Gateway  *gateway.Gateway
	Rules    Rules
	Dialects Dialects
}

// Reconciler applies changes of the configuration and of the apps in the partition log to the other components.
type Reconciler struct {
	MemberEvents *memberevents.Switch

	env      *component.Env
	cfg      ReconcilerConfig
	gate     *compat.Gate
	reloaded component.Signal
	onConfig []func()

	configuring sync.Mutex // held while the configuration is applied

	reconciling sync.Mutex
	known       map[string]struct{} // the IDs of the apps that existed when they were last reconciled
}

// NewReconciler returns a Reconciler that has applied the configuration in effect, and follows the tables of apps.
func NewReconciler(env *component.Env, cfg ReconcilerConfig) *Reconciler {
	r := &Reconciler{env: env, cfg: cfg, gate: compat.NewGate(), reloaded: component.NewSignal(), known: map[string]struct{}{}}
	r.MemberEvents = &memberevents.Switch{Log: cfg.View.Log, Activated: r.reconfigureChannels, Wants: func(app string) bool {
		inFile := env.Live.AppIndex()[app]
		return inFile != nil && inFile.MemberEvents || cfg.Rules.HasMemberRule(app)
	}}
	r.setChannelSettings(env.Live.Load())
	r.reconcileAll()
	cfg.View.Follow(
		tables.Handler{Table: accounts.Table, Update: r.updateAccounts},
		tables.Handler{Table: tenancy.Table, Update: r.updateIncarnations},
		tables.Handler{Table: applied.Table, Update: func(tables.Changes) { r.applyClusterApps() }},
		tables.Handler{Table: authority.TableApps, After: []string{tenancy.Table, applied.Table}, Update: cfg.Catalog.Authority.UpdateApps},
		tables.Handler{Table: authority.TableRevocations, Update: cfg.Catalog.Authority.UpdateRevocations},
		tables.Handler{Table: authority.TableBlocks, Update: cfg.Catalog.Authority.UpdateBlocks},
	)
	return r
}

// OnConfig registers a function that is called after each change of the configuration. Call it before the cluster starts.
func (r *Reconciler) OnConfig(changed func()) { r.onConfig = append(r.onConfig, changed) }

// Reloaded reports that the configuration in effect may have changed. It does not block.
func (r *Reconciler) Reloaded() { r.reloaded.Raise() }

// Run applies changes until ctx ends.
func (r *Reconciler) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { r.gate.Run(ctx, r.cfg.View.Log, r.Usage, r.env.Logger) })
	tasks.Go(func() { r.MemberEvents.Run(ctx) })
	tasks.Go(func() {
		if r.cfg.View.Log.WaitActive(ctx, protocol.RegionEvents) == nil {
			r.cfg.Host.Reconfigure() // Settings.RegionEvents depends on the level
		}
	})
	r.followConfig(ctx)
}

// followConfig applies each new configuration, and replaced CA and key files.
func (r *Reconciler) followConfig(ctx context.Context) {
	var files rotation.Watcher
	check := time.NewTicker(rotation.Interval)
	defer check.Stop()
	for cfg := r.cfg.Catalog.initial; ; {
		if current := r.env.Live.Load(); current != cfg {
			cfg = current
			r.applyConfig()
			r.cfg.View.Tables.Reapply(authority.TableApps)
			r.SettingsChanged()
		}
		select {
		case <-r.reloaded:
		case <-check.C:
			if files.Changed(append(rotation.Files(cfg.Apps), r.env.Live.TargetCAFiles()...)) {
				r.reloadIssuers()
				r.applyStoredApps()
			}
		case <-ctx.Done():
			return
		}
	}
}

// applyClusterApps applies the apps of a file that was applied to the whole cluster. Their keys and rules take effect with the handler of
// the table of apps, which runs next.
func (r *Reconciler) applyClusterApps() {
	if r.cfg.Catalog.refresh() {
		r.applyConfig()
		r.cfg.View.Tables.Invalidate(authority.TableApps)
		r.Reloaded() // followConfig does the rest
	}
	r.cfg.Catalog.Applied.Look()
	r.gate.Changed()
}

// applyStoredApps applies all apps again. See updateStoredApps for a change of some.
func (r *Reconciler) applyStoredApps() {
	if r.reconcileAll() {
		r.SettingsChanged()
	}
}

// applyConfig applies what depends on the configuration alone. Keys take effect when the table of apps is applied next.
func (r *Reconciler) applyConfig() {
	r.configuring.Lock()
	defer r.configuring.Unlock()
	cfg, catalog := r.env.Live.Load(), r.cfg.Catalog
	keys, err := terms.Keys(cfg.Apps)
	if err != nil {
		r.env.Logger.Error("keys of the configuration cannot be used", "err", err) // Node.Reload has checked them
		return
	}
	catalog.loadIssuers(cfg.Apps)
	catalog.Authority.Reload(keys, terms.Accounts(cfg.Apps), catalog.Adopts())
	r.cfg.Rules.Lifecycle.Reload(terms.Lifecycles(cfg.Apps))
	r.setChannelSettings(cfg)
	for _, changed := range r.onConfig {
		changed()
	}
}

func (r *Reconciler) reloadIssuers() {
	r.configuring.Lock()
	defer r.configuring.Unlock()
	r.cfg.Catalog.loadIssuers(r.env.Live.Apps())
}

// Usage returns the features in use, which decide the feature level that the cluster needs.
func (r *Reconciler) Usage() compat.Usage {
	state, _ := r.cfg.Catalog.Applied.State() // unreadable apps are not in effect
	return compat.Usage{
		Apps: r.env.Live.Apps(), RuntimeApps: r.cfg.Catalog.Authority.Apps(), Applied: state.Apps, MemberEvents: r.MemberEvents.InUse(),
		RegionEvents: r.env.Config.Node.Region != "" && r.cfg.Rules.Lifecycle.InUse(),
		Requested:    raftstore.Level(r.env.Config.Cluster.FeatureLevel),
	}
}
