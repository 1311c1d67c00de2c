package attribution

import (
	"testing"

	"innkeeper/transport/billing/meter"
)

func TestOwnersOfAnApp(t *testing.T) {
	entry := func(atMs int64, incarnation int, account string, ended bool) Entry {
		return Entry{AtMs: atMs, Incarnation: incarnation, Account: meter.Account{ID: account, Incarnation: 1}, Ended: ended}
	}
	history := History{entry(10, 1, "a", false), entry(20, 1, "b", false), entry(30, 1, "b", true), entry(50, 2, "c", false)}
	book := &Book{subjects: map[Subject]recorded{
		{App, "shop"}:  {history: history},
		{Account, "b"}: {history: History{entry(10, 1, "", false), entry(40, 1, "", true)}},
	}}
	for _, c := range []struct {
		fromMs, toMs int64
		owners       string
		changed      bool
	}{
		{1, 5, "a", false},
		{5, 20, "a", false},
		{15, 21, "ab", true},
		{21, 35, "b", false}, // only the app was deleted
		{21, 45, "b", true},
		{31, 32, "bc", false},
		{45, 55, "c", true},
		{51, 99, "c", false},
	} {
		p, owners := meter.Period{FromMs: c.fromMs, ToMs: c.toMs}, ""
		for _, e := range history.During(p) {
			owners += e.Account.ID
		}
		if changed := book.OwnerChanged("shop", p); owners != c.owners || changed != c.changed {
			t.Errorf("%+v: got the owners %q and changed=%t", c, owners, changed)
		}
	}
}
