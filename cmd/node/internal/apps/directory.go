package apps

import (
	"cmp"
	"iter"

	"github.com/google/btree"
)

// Directory lists the apps in effect, by ID and by account. It is immutable.
type Directory struct {
	byID, byAccount *btree.BTreeG[listing]
}

type listing struct{ app, account string }

func newDirectory() Directory {
	const degree = 16
	return Directory{
		byID: btree.NewG(degree, func(a, b listing) bool { return a.app < b.app }),
		byAccount: btree.NewG(degree, func(a, b listing) bool {
			return cmp.Or(cmp.Compare(a.account, b.account), cmp.Compare(a.app, b.app)) < 0
		}),
	}
}

// Len returns the number of apps.
func (d *Directory) Len() int { return d.byID.Len() }

// Apps yields the IDs of the apps in order, from the first that is greater than after.
func (d *Directory) Apps(after string) iter.Seq[string] {
	return func(yield func(string) bool) {
		d.byID.AscendGreaterOrEqual(listing{app: after}, func(l listing) bool { return l.app == after || yield(l.app) })
	}
}

// AppsOf is Apps for one account.
func (d *Directory) AppsOf(account, after string) iter.Seq[string] {
	return func(yield func(string) bool) {
		d.byAccount.AscendGreaterOrEqual(listing{after, account}, func(l listing) bool {
			return l.account == account && (l.app == after || yield(l.app))
		})
	}
}

// Accounts yields the IDs of the accounts that have apps in order, from the first that is greater than after.
func (d *Directory) Accounts(after string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for previous := after; ; {
			next := ""
			d.byAccount.AscendGreaterOrEqual(listing{account: previous + "\x00"}, func(l listing) bool {
				next = l.account
				return false
			})
			if previous = next; next == "" || !yield(next) {
				return
			}
		}
	}
}

// set adds or moves an app. An empty account removes it.
func (d *Directory) set(app, account string) {
	if old, found := d.byID.Delete(listing{app: app}); found {
		d.byAccount.Delete(old)
	}
	if account != "" {
		d.byID.ReplaceOrInsert(listing{app, account})
		d.byAccount.ReplaceOrInsert(listing{app, account})
	}
}
