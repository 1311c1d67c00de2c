package statement

import (
	"context"
	"errors"
	"fmt"

	"innkeeper/cluster/protocol"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/usage"
)

// maxPlanChanges bounds the reads for one statement, which delay those of other accounts.
const maxPlanChanges = 100

// addPeriods splits a new statement by plan. A split that fails does not hold back the statement, because the feed would wait for it.
func (p *pass) addPeriods(ctx context.Context, s *Statement, cycle meter.Period) {
	if !p.Features.Active(protocol.PlanPeriods) {
		return
	}
	if len(s.Rows[0].PlanChanges) > maxPlanChanges {
		s.PeriodsUnavailable = fmt.Sprintf("the plan changed more than %d times", maxPlanChanges)
		return
	}
	switch periods, err := p.Usage.PlanPeriods(ctx, cycle, &s.Rows[0]); {
	case err == nil:
		periods[0].Start = s.Start // a first cycle begins at the sign-up
		s.Periods = periods
	case errors.Is(err, meter.ErrNoReading), errors.Is(err, usage.ErrUnreconciled):
		s.PeriodsUnavailable = err.Error()
	case ctx.Err() == nil:
		p.Logger.Warn("cannot split a statement by plan; review its invoice", "account", s.Account, "statement", s.ID, "err", err)
		s.PeriodsUnavailable = "the usage by hour could not be read" // customers see this, so it omits the error
	}
}

// noteMissingPeriods marks a statement with several plans that was stored below feature level 9.
func (s *Statement) noteMissingPeriods() {
	predatesPeriods := s.Periods == nil && s.PeriodsUnavailable == ""
	if predatesPeriods && len(s.Rows[0].PlanChanges) > 0 {
		s.PeriodsUnavailable = "the statement was issued before the cluster recorded usage by plan"
	}
}
