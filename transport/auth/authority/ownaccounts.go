package authority

import "slices"

// OwnAccounts lists the accounts that belong to the operator, and not to a customer: DefaultAccount, those that the operator has marked, and
// the only account with apps if the configuration defines one of them.
func (a *Authority) OwnAccounts(marked []string) []string {
	own := append([]string{DefaultAccount}, marked...)
	apps := a.Directory().byAccount
	first, found := apps.Min()
	last, _ := apps.Max()
	if found && first.account == last.account && len(a.configured.Load().accounts) > 0 {
		own = append(own, first.account)
	}
	slices.Sort(own)
	return slices.Compact(own)
}
