package attribution

import (
	"slices"

	"innkeeper/transport/billing/meter"
)

// before returns the entry that applied just before a time. For an earlier time than all entries, it returns the first.
func (h History) before(ms int64) Entry {
	for len(h) > 1 && h.Last().AtMs >= ms {
		h = h[:len(h)-1]
	}
	return h.Last()
}

// During returns the entries under which a subject can have had usage in a period. If it did not exist then, that usage is from just after
// its deletion, or from before its creation was recorded, so the result has the entries on both sides.
func (h History) During(p meter.Period) (entries []Entry) {
	for i, e := range h {
		if !e.Ended && e.AtMs < p.ToMs && (i+1 == len(h) || h[i+1].AtMs > p.FromMs) {
			entries = append(entries, e)
		}
	}
	if len(entries) > 0 {
		return entries
	}
	entries = append(entries, h.before(p.ToMs))
	if next := slices.IndexFunc(h, func(e Entry) bool { return e.AtMs >= p.ToMs }); next > 0 {
		entries = append(entries, h[next])
	}
	return entries
}

// OwnerChanged reports whether usage of an app ID from the start of a period can no longer be billed to its owner at the end: the app has
// moved, another app has its ID, or its account has ended.
func (b *Book) OwnerChanged(app string, p meter.Period) bool {
	history := b.History(Subject{App, app})
	if len(history) == 0 || p.Empty() {
		return false
	}
	then, now := history.before(p.FromMs), history.before(p.ToMs)
	if then.Incarnation != now.Incarnation || then.Account != now.Account {
		return true
	}
	account := b.History(Subject{Account, now.Account.ID}).before(p.ToMs)
	return now.Ended && (account.Ended || account.Incarnation != now.Account.Incarnation)
}
