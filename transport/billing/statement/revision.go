package statement

import (
	"context"
	"errors"
	"maps"
	"slices"

	"innkeeper/transport/billing/coverage"
	"innkeeper/transport/billing/meter"
)

// revision is the next statement of a cycle.
type revision struct {
	number   int
	reissued bool
}

func documentLosses(covered coverage.Coverage) []meter.Loss {
	return slices.DeleteFunc(slices.Clone(covered.Losses()), func(l meter.Loss) bool { return !l.Documents })
}

// nextRevisions returns the revision to issue for each account that has no valid statement for a period.
func (p *pass) nextRevisions(ctx context.Context, period meter.Period, bills []bill) (map[meter.Account]revision, error) {
	next := map[meter.Account]revision{}
	for _, b := range bills {
		next[b.account] = revision{number: 1}
	}
	heads, err := p.store.heads(ctx, slices.Collect(maps.Keys(next)), instant(period.ToMs))
	if err != nil {
		return nil, err
	}
	// A loss is recorded before its blocks are deleted, so in this order it explains every head that has disappeared.
	losses := documentLosses(coverage.Read(p.Usage.Log))
	attempted := p.cursor.attemptsBefore(len(losses))
	losses = slices.DeleteFunc(losses, func(l meter.Loss) bool { return !l.CoversDocuments(period.ToMs) })
	for _, newest := range slices.CompactFunc(heads, func(a, b head) bool { return a.account == b.account }) {
		delete(next, newest.account)
		if len(p.corrections)+len(losses) == 0 {
			continue
		}
		s, err := p.store.read(ctx, newest)
		lost := errors.Is(err, errLost)
		if err != nil && !lost {
			return nil, err
		}
		if lost || s.supersededBy(p.corrections) {
			next[newest.account] = revision{newest.revision + 1, lost}
		}
	}
	unused := unusedRevision(period.ToMs, p.corrections, losses)
	for account, r := range next {
		key := ref{account: account, endMs: period.ToMs}.key()
		covered := slices.ContainsFunc(losses, func(l meter.Loss) bool { return l.CoversDocument(key) })
		if covered && attempted.has(accountRange{period, account.ID, account.ID}) {
			next[account] = revision{max(r.number, unused), true}
		}
	}
	return next, nil
}

// unusedRevision exceeds the number of any lost revision of a cycle, because each correction and each accepted loss adds at most one.
func unusedRevision(endMs int64, corrections []coverage.Gap, losses []meter.Loss) int {
	acceptances := map[int64]bool{}
	for _, l := range losses {
		acceptances[l.AcceptedMs] = true
	}
	number := 1 + len(acceptances)
	for _, g := range corrections {
		if g.FromMs < endMs && endMs <= g.ReachedMs {
			number++
		}
	}
	return number
}
