package apps

import (
	"context"
	"reflect"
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
	"innkeeper/transport/admin/control/applied"
	"innkeeper/transport/admin/control/tenancy"
	"innkeeper/transport/auth"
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
	// MemberApps returns the apps that have an enabled rule for member events.
	MemberApps func() []string
}

// Dialects is what a Reconciler needs of the client protocols.
type Dialects interface {
	// Apply passes on the apps that have a section for some dialect, or outboxes.
	Apply([]terms.DialectApp)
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

	dialectsMu  sync.Mutex
	dialectApps []terms.DialectApp // as last passed to the dialects
}

// NewReconciler returns a Reconciler that has applied the configuration in effect, and follows the tables of apps.
func NewReconciler(env *component.Env, cfg ReconcilerConfig) *Reconciler {
	r := &Reconciler{env: env, cfg: cfg, gate: compat.NewGate(), reloaded: component.NewSignal()}
	r.MemberEvents = &memberevents.Switch{Log: cfg.View.Log, Configured: env.Live.Apps, WithRules: cfg.Rules.MemberApps, Changed: r.reconfigureChannels}
	r.setChannelSettings(env.Live.Load())
	r.applyDialects()
	r.MemberEvents.Refresh()
	cfg.View.Follow(
		tables.Handler{Table: tenancy.Table, Update: r.updateIncarnations},
		tables.Handler{Table: applied.Table, Apply: r.applyClusterApps},
		tables.Handler{Table: authority.TableApps, After: []string{tenancy.Table, applied.Table}, Update: cfg.Catalog.Authority.UpdateApps},
		tables.Handler{Table: authority.TableRevocations, Apply: cfg.Catalog.Authority.ApplyRevocations},
		tables.Handler{Table: authority.TableBlocks, Apply: cfg.Catalog.Authority.ApplyBlocks},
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
			r.reloadRules()
			r.SettingsChanged()
		}
		select {
		case <-r.reloaded:
		case <-check.C:
			if files.Changed(append(rotation.Files(cfg.Apps), r.env.Live.TargetCAFiles()...)) {
				r.reloadIssuers()
				r.reloadRules()
			}
		case <-ctx.Done():
			return
		}
	}
}

// applyClusterApps applies the apps of a file that was applied to the whole cluster. It returns when their keys and rules are in effect.
func (r *Reconciler) applyClusterApps([]tables.Row) {
	if r.cfg.Catalog.refresh() {
		r.applyConfig()
		r.reloadRules()
		r.Reloaded() // followConfig does the rest
	}
	r.cfg.Catalog.Applied.Look()
	r.gate.Changed()
}

// applyStoredApps applies all apps that were created or extended through an API. See updateStoredApps for a change of some.
func (r *Reconciler) applyStoredApps(before, now map[string]auth.App) {
	if r.applyDialects() {
		r.reloadRules()
		r.SettingsChanged()
	}
	r.cfg.Rules.Set.Apply(before, now)
	r.MemberEvents.Refresh()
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

func (r *Reconciler) reloadRules() {
	if err := r.cfg.Rules.Set.Reload(r.cfg.Catalog.Authority.Apps); err != nil {
		r.env.Logger.Error("some rules in the configuration could not be activated", "err", err) // a TLS file is missing
	}
	r.MemberEvents.Refresh()
}

// applyDialects passes the apps in effect to the dialects, and reports whether they have changed.
func (r *Reconciler) applyDialects() (changed bool) {
	r.dialectsMu.Lock()
	defer r.dialectsMu.Unlock()
	all, err := terms.DialectApps(r.env.Live.Apps(), r.cfg.Catalog.Authority.Apps())
	if err != nil {
		r.env.Logger.Error("dialect settings in the partition log cannot be read and are ignored", "err", err)
	}
	apps := usingDialects(all)
	if reflect.DeepEqual(apps, r.dialectApps) {
		return false
	}
	r.dialectApps = apps
	r.cfg.Dialects.Apply(apps)
	return true
}

// usingDialects selects the apps that the dialects need to know.
func usingDialects(all []terms.DialectApp) (apps []terms.DialectApp) {
	for i := range all {
		if app := &all[i]; app.HasDialects() || len(app.Outboxes) > 0 {
			apps = append(apps, *app)
		}
	}
	return apps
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
