package authority

import (
	"cmp"
	"slices"

	"innkeeper/transport/auth"
)

// keysInEffect is definedKeys, except that the keys of a suspended account open nothing.
func (a *Authority) keysInEffect(id string, e *entry, file *configured) []auth.Key {
	keys, account := a.definedKeys(id, e, file), file.accounts[id]
	if account == "" && e != nil {
		account = e.app.Account()
	}
	if a.c.Suspended == nil || !a.c.Suspended(cmp.Or(account, DefaultAccount)) {
		return keys
	}
	keys = slices.Clone(keys)
	for i, k := range keys {
		if k.Shut == auth.Open {
			keys[i] = auth.Key{App: k.App, ID: k.ID, Secret: k.Secret, Shut: auth.AppDisabled}
		}
	}
	return keys
}

// RefreshKeys applies Config.Suspended to some apps. It must not overlap with UpdateApps.
func (a *Authority) RefreshKeys(apps []string) {
	current, file := a.catalog.Load(), a.configured.Load()
	for _, id := range apps {
		a.c.Keys.ReplaceApp(id, a.keysInEffect(id, current.find(id), file))
	}
	a.revision.Add(1)
}
