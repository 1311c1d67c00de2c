package apps

import (
	"bytes"
	"maps"
	"reflect"
	"slices"

	"innkeeper/cmd/node/internal/compat"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/auth"
	"innkeeper/transport/dispatch/rules"
)

// Every change of apps takes the path in this file, one app at a time. A new configuration or a snapshot changes all of them.

// updateStoredApps applies a change of some apps in the partition log. The maps have only those apps.
func (r *Reconciler) updateStoredApps(before, now map[string]auth.App) {
	ids := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(now))
	slices.Sort(ids)
	ids = slices.Compact(ids)
	affected := r.reconcile(ids)
	var trimmed []string
	for _, id := range ids {
		was, is := before[id], now[id]
		if len(was.Namespaces)+len(is.Namespaces) > 0 && !reflect.DeepEqual(was.Namespaces, is.Namespaces) {
			affected, trimmed = append(affected, id), append(trimmed, id)
		} else if was.Deleting != is.Deleting || !bytes.Equal(was.Limits, is.Limits) {
			affected = append(affected, id)
		}
	}
	r.cfg.Limits.AccountsChanged(ids)
	if len(affected) > 0 {
		slices.Sort(affected)
		r.cfg.Host.ReconfigureApps(slices.Compact(affected))
	}
	r.trimMessages(trimmed)
	if r.needsHigherLevel(ids, before) || r.needsHigherLevel(ids, now) {
		r.gate.Changed()
	}
}

// reconcileAll is reconcile for the current apps and those that have disappeared. It reports whether any channel may be affected.
func (r *Reconciler) reconcileAll() (affectsChannels bool) {
	var ids []string // those of the configuration first, in its order, which the status shows
	for _, app := range r.env.Live.Apps() {
		ids = append(ids, app.ID)
	}
	ids = slices.AppendSeq(ids, r.cfg.Catalog.Authority.Directory().Apps(""))
	r.reconciling.Lock()
	ids = slices.AppendSeq(ids, maps.Keys(r.known))
	r.reconciling.Unlock()
	seen := make(map[string]bool, len(ids))
	ids = slices.DeleteFunc(ids, func(id string) (repeated bool) {
		repeated, seen[id] = seen[id], true
		return repeated
	})
	return len(r.reconcile(ids)) > 0
}

// reconcile passes the current definitions of some apps to the dialects and the rules. It returns the apps whose channels may need other
// settings.
func (r *Reconciler) reconcile(ids []string) (affected []string) {
	r.reconciling.Lock()
	defer r.reconciling.Unlock()
	catalog := r.cfg.Catalog
	var dialects []terms.DialectApp
	for _, id := range ids {
		if delete(r.known, id); catalog.Authority.HasApp(id) || r.env.Live.AppIndex().Has(id) {
			r.known[id] = struct{}{}
		}
		app, err := catalog.DialectApp(id)
		if err != nil {
			r.env.Logger.Error("dialect settings in the partition log cannot be read and are ignored", "err", err)
		}
		if catalog.Dialects.Set(app) {
			dialects = append(dialects, app)
		}
	}
	if len(dialects) > 0 {
		affected = r.cfg.Dialects.Update(dialects)
	}
	withRules, err := r.cfg.Rules.Set.Update(ids)
	if err != nil {
		r.env.Logger.Error("some rules could not be activated", "err", err) // a TLS file is missing
	}
	return slices.Concat(affected, withRules, r.MemberEvents.Refresh(ids))
}

// needsHigherLevel reports whether some apps use a feature above the cluster's feature level.
func (r *Reconciler) needsHigherLevel(ids []string, stored map[string]auth.App) bool {
	usage := compat.Usage{RuntimeApps: stored, MemberEvents: r.MemberEvents.InUse()}
	for _, id := range ids {
		usage.Apps = append(usage.Apps, r.env.Live.AppIndex().Only(id)...)
	}
	for _, app := range stored {
		usage.RegionEvents = usage.RegionEvents || r.env.Config.Node.Region != "" && rules.HasLifecycle(&app)
	}
	return compat.UsesInactive(usage, r.cfg.View.Log)
}
