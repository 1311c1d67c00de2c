package apps

import (
	"cmp"
	"encoding/json"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/internal/apps/applied"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/cmd/node/internal/apps/tenancy"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
)

// Restored returns the rows that reserve the data in a backup for the accounts that owned it. It skips definitions that cannot be read,
// because their apps are not served either. See tenancy.Restored for withMessages and unowned.
func Restored(rows func(table string) []tables.Row, withMessages []string, now time.Time) (puts []tables.Put, unowned int) {
	accounts := map[string]string{}
	for _, row := range rows(authority.TableApps) {
		var app auth.App
		if json.Unmarshal(row.Value, &app) == nil && definition.Standalone(&app) {
			accounts[row.Key] = cmp.Or(app.Account(), authority.DefaultAccount)
		}
	}
	s, _ := applied.Read(rows(applied.Table)) // empty after an error
	if s.Apps != nil {
		claims, _ := AppliedClaims(s.Apps)
		for id, claim := range claims {
			accounts[id] = claim.Account
		}
	}
	return tenancy.Restored(rows(tenancy.Table), accounts, withMessages, s.CommonFile(), now)
}
