package authority

import (
	"cmp"
	"iter"
	"sync"
	"sync/atomic"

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

// directoryWriter publishes a Directory after each change. The versions share their unchanged nodes.
type directoryWriter struct {
	mu        sync.Mutex
	draft     Directory
	published atomic.Pointer[Directory]
}

func (w *directoryWriter) update(change func(*Directory)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(&w.draft)
	w.published.Store(&Directory{w.draft.byID.Clone(), w.draft.byAccount.Clone()})
}

// Directory returns the current apps.
func (a *Authority) Directory() *Directory { return a.directory.published.Load() }

// listAll rebuilds the Directory.
func (a *Authority) listAll() {
	a.directory.update(func(d *Directory) {
		*d = newDirectory()
		for id := range a.configured.Load().accounts {
			d.set(id, a.AccountOf(id))
		}
		for id := range a.catalog.Load().entries.Range {
			d.set(id.(string), a.AccountOf(id.(string)))
		}
	})
}

// list updates one app in the Directory.
func (a *Authority) list(id string) {
	a.directory.update(func(d *Directory) {
		if a.HasApp(id) {
			d.set(id, a.AccountOf(id))
		} else {
			d.set(id, "")
		}
	})
}
