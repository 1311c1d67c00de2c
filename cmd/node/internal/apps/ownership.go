package apps

import (
	"slices"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/auth/authority"
)

// IsOwn reports whether an app belongs to the operator, and not to a customer; see Index.OwnAccounts. The index is nil while a node starts.
func IsOwn(x *Index, cfg *config.Config, id string) bool {
	marked := cfg.Admin.OwnAccounts
	if x != nil {
		marked = x.OwnAccounts(marked)
	}
	isMarked := func(account string) bool {
		return account == authority.DefaultAccount || slices.Contains(marked, account)
	}
	indexed := x != nil && x.HasApp(id)
	if indexed && isMarked(x.AccountOf(id)) {
		return true
	}
	// The first customer that signs up must not cut off the backends of the file's apps. Token issuers also fetch their keys before their app
	// is in the index.
	if i := slices.IndexFunc(cfg.Apps, func(app config.App) bool { return app.ID == id }); i >= 0 {
		return cfg.OwnsFileApp(&cfg.Apps[i])
	}
	// The rules of a removed app deliver its last events.
	return !indexed && x != nil && isMarked(x.incarnations.Of(id).Account)
}
