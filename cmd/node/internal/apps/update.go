package apps

import (
	"bytes"
	"maps"
	"reflect"
	"slices"

	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/compat"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/auth"
	"innkeeper/transport/dispatch/rules"
)

// updateStoredApps applies a change of some apps in the partition log. The maps have only those apps. Each step that looks at all apps or
// all channels runs only if the change concerns it.
func (r *Reconciler) updateStoredApps(before, now map[string]auth.App) {
	ids := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(now))
	slices.Sort(ids)
	ids = slices.Compact(ids)
	var inFile []config.App
	var namespaces, channels bool
	for _, id := range ids {
		inFile = append(inFile, r.env.Live.AppIndex().Only(id)...)
		was, is := before[id], now[id]
		namespaces = namespaces || len(was.Namespaces)+len(is.Namespaces) > 0 && !reflect.DeepEqual(was.Namespaces, is.Namespaces)
		channels = channels || was.Deleting != is.Deleting || !bytes.Equal(was.Limits, is.Limits)
	}

	dialects := dialectsDiffer(inFile, before, now) && r.applyDialects()
	if dialects {
		r.reloadRules()
	}
	if r.cfg.Rules.Set.Apply(before, now) {
		r.MemberEvents.Refresh()
		channels = true
	}
	r.cfg.Limits.AccountsChanged(ids)
	if dialects {
		r.cfg.Host.Reconfigure()
	} else if channels || namespaces {
		r.cfg.Host.ReconfigureApps(ids)
	}
	if namespaces {
		r.TrimMessages()
	}
	if r.needsHigherLevel(inFile, before) || r.needsHigherLevel(inFile, now) {
		r.gate.Changed()
	}
}

// dialectsDiffer reports whether the dialects would see a difference between two states of some apps.
func dialectsDiffer(inFile []config.App, before, now map[string]auth.App) bool {
	was, _ := terms.DialectApps(inFile, before)
	is, err := terms.DialectApps(inFile, now)
	return err != nil || !reflect.DeepEqual(usingDialects(was), usingDialects(is)) // applyDialects logs the error
}

// needsHigherLevel reports whether some apps use a feature above the cluster's feature level.
func (r *Reconciler) needsHigherLevel(inFile []config.App, stored map[string]auth.App) bool {
	usage := compat.Usage{Apps: inFile, RuntimeApps: stored}
	for _, app := range stored {
		usage.RegionEvents = usage.RegionEvents || r.env.Config.Node.Region != "" && rules.HasLifecycle(&app)
	}
	feature, needed := compat.Required(usage)
	return needed && !r.cfg.View.Log.Active(feature)
}
