package apps

import (
	"slices"

	"innkeeper/cluster/tables"
	"innkeeper/transport/admin/control/accounts"
)

func (c *Catalog) suspended(account string) bool {
	return c.Accounts.Of(account).State == accounts.Suspended
}

// updateAccounts disables the apps of suspended accounts, and enables those of resumed ones, without changing their definitions.
func (r *Reconciler) updateAccounts(changes tables.Changes) {
	catalog := r.cfg.Catalog
	var apps []string
	for _, account := range catalog.Accounts.Update(changes) {
		apps = slices.AppendSeq(apps, catalog.Authority.Directory().AppsOf(account, ""))
	}
	if len(apps) == 0 {
		return
	}
	catalog.Authority.RefreshKeys(apps)
	r.cfg.Host.ReconfigureApps(r.reconcile(apps))
	r.cfg.Gateway.AppCredentialsChanged(apps...)
}
