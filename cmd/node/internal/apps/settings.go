package apps

import (
	"innkeeper/channel"
	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/admin/control/tenancy"
	"innkeeper/transport/auth/authority"
)

// setChannelSettings combines the settings of namespaces, rules, limits and dialects.
func (r *Reconciler) setChannelSettings(cfg *config.Config) {
	for _, app := range cfg.Apps {
		for _, n := range app.Namespaces {
			r.cfg.Messages.Prepare(terms.Persist(terms.Overrides(n)))
		}
	}
	native := terms.Settings(*cfg, r.cfg.Catalog.Authority.Namespace, r.cfg.Rules.Tapped, r.cfg.Limits.OfChannel, r.cfg.Rules.Lifecycle.Of)
	withDialects, store := r.cfg.Dialects.ChannelSettings(native), r.cfg.View.Store
	r.cfg.Settings.Set(func(app, name string) channel.Settings {
		s := withDialects(app, name)
		s.MemberEvents = !s.Meta && r.MemberEvents.Enabled(app)
		s.RegionEvents = s.Lifecycle && !s.ClosedWaits && store.Levels().Active(protocol.RegionEvents) // with ClosedWaits, the app has not asked for Lifecycle
		if stored, _ := r.cfg.Catalog.Authority.App(app); stored.Deleting || r.cfg.Catalog.Incarnations.Of(app).State == tenancy.Removing {
			s.VacateDelay, s.IdleClose, s.NoReturn = 0, 0, true
		}
		return s
	})
}

// SettingsChanged applies the current settings to open channels and to stored messages.
func (r *Reconciler) SettingsChanged() {
	r.reconfigureChannels()
	r.TrimMessages()
}

func (r *Reconciler) reconfigureChannels() {
	r.gate.Changed()
	r.cfg.Host.Reconfigure()
}

// TrimMessages applies lowered retention limits to stored messages. It does nothing without a lease, because the limits that this node
// knows may have been raised since.
func (r *Reconciler) TrimMessages() {
	if !r.cfg.View.Lease.Held() {
		return
	}
	bounds := map[string]channel.Persist{}
	add := func(app, namespace string, overrides authority.Namespace) {
		if keep := terms.Persist(overrides); keep != (channel.Persist{}) {
			bounds[app+"/"+namespace] = keep
		}
	}
	for _, app := range r.env.Live.Apps() {
		for _, n := range app.Namespaces {
			add(app.ID, n.ID, terms.Overrides(n))
		}
	}
	runtime := r.cfg.Catalog.Authority
	for id, app := range runtime.Apps() {
		for _, n := range app.Namespaces {
			if overrides, ok := runtime.Namespace(id, n.ID); ok {
				add(id, n.ID, overrides)
			}
		}
	}
	r.cfg.Messages.Bounds(bounds)
}
