package apps

import (
	"cmp"
	"slices"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/auth/authority"
)

// IsOwn reports whether an app belongs to the operator, and not to a customer; see Index.OwnAccounts. The index is nil while a node starts.
func IsOwn(x *Index, cfg *config.Config, id string) bool {
	marked := cfg.Admin.OwnAccounts
	if x != nil && x.HasApp(id) {
		return slices.Contains(x.OwnAccounts(marked), x.AccountOf(id))
	}
	// Token issuers fetch their keys before their app is in the index, and the rules of a removed app deliver its last events.
	accountOf := func(app config.App) string { return cmp.Or(app.Account, authority.DefaultAccount) }
	var account string
	if i := slices.IndexFunc(cfg.Apps, func(app config.App) bool { return app.ID == id }); i >= 0 {
		account = accountOf(cfg.Apps[i])
		if !slices.ContainsFunc(cfg.Apps, func(app config.App) bool { return accountOf(app) != account }) {
			return true
		}
	} else if x != nil {
		account = x.incarnations.Of(id).Account
		marked = x.OwnAccounts(marked)
	}
	return account == authority.DefaultAccount || slices.Contains(marked, account)
}
