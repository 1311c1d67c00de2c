package accounting

import (
	"innkeeper/transport/billing/accounts"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/limits"
)

// LimitsWithPlan implements statement.Issuer.Limits. The plan is that of the cycle's end, because plans often change just after it.
func (c *Customers) LimitsWithPlan(account meter.Account, plan string) *limits.Set {
	own, _, err := c.limits.Entry(limits.AccountScope(account.ID))
	if r := c.Records.Of(account.ID); err != nil || r.Incarnation() != account.Incarnation || r.State == accounts.Deleting {
		return nil
	}
	if plan == "" {
		return &own.Own
	}
	ofPlan, version, err := c.limits.Entry(limits.PlanScope(plan))
	if _, declared := c.limits.InFile(limits.PlanScope(plan)); err != nil || version == 0 && !declared {
		return nil
	}
	return new(own.Over(ofPlan.Own))
}
