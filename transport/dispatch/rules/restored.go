package rules

import (
	"encoding/json"
	"maps"
	"slices"

	"innkeeper/cluster/tables"
	"innkeeper/transport/auth"
	"innkeeper/transport/dispatch"
)

// OwedRestores returns a dispatch.OwedRestore for each rule in a restored state that is dated after the restore. apps has the stored apps,
// and webhooks the rows of WebhookTable. Rows that cannot be read are skipped, because their rules are not served either.
func OwedRestores(apps, webhooks []tables.Row, restoreMs int64) (puts []tables.Put) {
	add := func(app, id string, since int64) {
		if since > restoreMs {
			rule := dispatch.Rule{App: app, ID: id}
			puts = append(puts, dispatch.OwedRestore(rule.Cursor(), since))
		}
	}
	for _, row := range apps {
		var app auth.App
		if json.Unmarshal(row.Value, &app) != nil {
			continue
		}
		for _, r := range app.Rules {
			add(row.Key, r.ID, r.CreatedMs)
		}
	}
	for _, row := range webhooks {
		var list []identity
		if json.Unmarshal(row.Value, &list) != nil {
			continue
		}
		for _, w := range list {
			for _, suffix := range slices.Sorted(maps.Keys(w.Starts)) {
				add(row.Key, w.Prefix+suffix, w.Starts[suffix].SinceMs)
			}
		}
	}
	return puts
}
