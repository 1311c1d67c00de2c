package config

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"

	"innkeeper/transport/auth/authority"
	"innkeeper/transport/egress"
)

func accountOf(app *App) string { return cmp.Or(app.Account, authority.DefaultAccount) }

// OwnsFileApp reports whether one of cfg.Apps may reach private addresses as the operator's. Unless admin.own_accounts says otherwise, a
// file with one account is the operator's.
func (cfg *Config) OwnsFileApp(app *App) bool {
	account := accountOf(app)
	if account == authority.DefaultAccount || slices.Contains(cfg.Admin.OwnAccounts, account) {
		return true
	}
	return len(cfg.Admin.OwnAccounts) == 0 && !slices.ContainsFunc(cfg.Apps, func(other App) bool { return accountOf(&other) != account })
}

// customerTargets warns about rules that will be refused. The status would not show them, because it takes them for a customer's problem.
func (c checker) customerTargets(policy *egress.Policy) {
	for i := range c.cfg.Apps {
		app := &c.cfg.Apps[i]
		for j, rule := range app.Rules {
			target, err := url.Parse(rule.Target.URL)
			if err != nil {
				continue // the rule's own check reports it
			}
			err = policy.CheckForCustomer(target.Hostname())
			if err != nil && !c.cfg.OwnsFileApp(app) {
				c.warn(fmt.Sprintf("apps[%d].rules[%d].target.url", i, j), "will not be reached, because the account %q is a customer's: %v", accountOf(app), err)
			}
		}
	}
}
