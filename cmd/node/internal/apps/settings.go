package apps

import (
	"innkeeper/archive/stored"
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
		s.ClosedWaits = s.RuleSources&channel.SourceOccupancy != 0
		if row, _ := r.cfg.Catalog.Authority.App(app); row.Deleting || r.cfg.Catalog.Incarnations.Of(app).State == tenancy.Removing {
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
func (r *Reconciler) TrimMessages() { r.trimMessages(r.cfg.Catalog.Authority.IDs()) }

func (r *Reconciler) trimMessages(ids []string) {
	if len(ids) == 0 || !r.cfg.View.Lease.Held() {
		return
	}
	runtime, bounds := r.cfg.Catalog.Authority, make(map[string]stored.Bounds, len(ids))
	for _, id := range ids {
		ofApp := stored.Bounds{}
		add := func(namespace string, overrides authority.Namespace) {
			if keep := terms.Persist(overrides); keep != (channel.Persist{}) {
				ofApp[namespace] = keep
			}
		}
		app, _ := runtime.App(id)
		for _, n := range app.Namespaces {
			if overrides, ok := runtime.Namespace(id, n.ID); ok {
				add(n.ID, overrides)
			}
		}
		for _, inFile := range r.env.Live.AppIndex().Only(id) {
			for _, n := range inFile.Namespaces {
				add(n.ID, terms.Overrides(n))
			}
		}
		bounds[id] = ofApp
	}
	r.cfg.Messages.SetBounds(bounds)
}
