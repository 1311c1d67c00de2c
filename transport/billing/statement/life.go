package statement

import (
	"context"
	"slices"
	"time"

	"innkeeper/transport/billing/accounts"
	"innkeeper/transport/billing/attribution"
	"innkeeper/transport/billing/cycle"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/usage"
)

func lifeOf(book *attribution.Book, account meter.Account) attribution.Life {
	return book.History(attribution.Subject{Kind: attribution.Account, ID: account.ID}).Life(account.Incarnation)
}

// sinceFirstSignUp narrows a period to the times at which a statement of some accounts can end, so that the files of earlier months are not
// read. billsOf returns no cycle that ends more than a margin before an account's history begins, and that time never moves forward.
func sinceFirstSignUp(book *attribution.Book, ids []string, ends meter.Period) meter.Period {
	firstMs := ends.ToMs
	for _, id := range ids {
		history := book.History(attribution.Subject{Kind: attribution.Account, ID: id})
		beginKnown := len(history) > 0 && history[0].Incarnation == 1
		if !beginKnown {
			return ends
		}
		firstMs = min(firstMs, history[0].AtMs-usage.LifeMarginMs)
	}
	return meter.Period{FromMs: max(ends.FromMs, firstMs), ToMs: ends.ToMs}
}

// signUpOf returns when an account was first recorded, or 0 if that is unknown.
func signUpOf(life attribution.Life) int64 {
	if len(life) == 0 || life[0].Ended {
		return 0
	}
	return life[0].AtMs
}

// deletionBefore returns when an account was deleted, or 0 if it still existed just before a time.
func deletionBefore(life attribution.Life, endMs int64) (deletedMs int64) {
	for _, span := range life {
		switch {
		case span.AtMs >= endMs:
		case !span.Ended:
			deletedMs = 0
		case deletedMs == 0:
			deletedMs = span.AtMs
		}
	}
	return deletedMs
}

// timeOf returns a time in whole seconds. It maps 0 to the zero time, which JSON omits.
func timeOf(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC().Truncate(time.Second)
}

// billed returns the cycle as its statement shows it. It is never filed under a month that may already have been exported as final.
func (b bill) billed() cycle.Cycle {
	if !b.life.Overlaps(b.Period) { // usage was sampled just before the sign-up or after the deletion, so the cycle was never pending
		b.Month = meter.Month.ID(b.ToMs)
		return b.Cycle
	}
	return b.Since(signUpOf(b.life))
}

// running returns the current cycle of an account ID.
func (s *Service) running(id string) (current bill, err error) {
	record, _, err := accounts.Read(s.Usage.Log, id)
	account := meter.Account{ID: id, Incarnation: record.Incarnation()}
	s.Usage.Book.Sync()
	current = bill{account, lifeOf(s.Usage.Book, account), record.Schedule().At(s.Usage.Clock.Now().UnixMilli())}
	if len(current.life) == 0 { // the leader has yet to record the sign-up
		current.life = attribution.History{{AtMs: record.CreatedMs, Incarnation: account.Incarnation}}.Life(account.Incarnation)
	}
	return current, err
}

// runningReport returns the usage of the selected account's first cycle, or nil if the period is another one. It reads the whole cycle, because
// the minutes around the sign-up expire before the cycle ends.
func (s *Service) runningReport(ctx context.Context, p meter.Period, selection usage.Selection) (*usage.Report, error) {
	current, err := s.running(selection.Account)
	isFirstCycle := p != current.Period && p == current.billed().Period
	if err != nil || !isFirstCycle {
		return nil, err
	}
	selection.ByAccount = true
	report, err := s.Usage.Report(ctx, current.Period, selection)
	if err != nil {
		return nil, err
	}
	rows := slices.DeleteFunc(report.Rows, func(row usage.Row) bool { return row.AccountIncarnation != current.account.Incarnation })
	return new(report.Only(rows).Since(timeOf(p.FromMs))), nil
}
