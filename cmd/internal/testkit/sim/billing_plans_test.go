//go:build integration

package sim

import (
	"encoding/json"
	"fmt"
	"math"
	"testing"
	"time"

	"innkeeper/transport/billing/statement"
	"innkeeper/transport/billing/usage"
)

// planUse is a plan that an account has had since a time.
type planUse struct {
	plan  string
	since time.Time
}

// checkPeriodsAddUp checks that a statement's periods cover its cycle, that their counters add up to its own, and that its peaks are their highest.
func (m *billingModel) checkPeriodsAddUp(s *statement.Statement) {
	row, next := s.Rows[0], s.Start
	var sum usage.PlanPeriod
	addTraffic := func(a, b usage.Traffic) usage.Traffic {
		return usage.Traffic{Total: a.Total + b.Total, Published: a.Published + b.Published, Delivered: a.Delivered + b.Delivered}
	}
	addGauge := func(a, b usage.Gauge) usage.Gauge {
		return usage.Gauge{Peak: max(a.Peak, b.Peak), Minutes: a.Minutes + b.Minutes}
	}
	for _, p := range s.Periods {
		follows := p.Start.Equal(next) && !p.End.Before(p.Start)
		if !follows || p.Messages.Total > row.Messages.Total {
			m.violate("%s has the period %+v after %v", s.Key, p, next)
		}
		sum.Messages, sum.Bytes = addTraffic(sum.Messages, p.Messages), addTraffic(sum.Bytes, p.Bytes)
		sum.Channels, sum.Connections = addGauge(sum.Channels, p.Channels), addGauge(sum.Connections, p.Connections)
		next = p.End
	}
	same := func(a, b usage.Gauge) bool { // each figure is rounded to a hundredth of a minute
		return a.Peak == b.Peak && math.Abs(a.Minutes-b.Minutes) <= 0.005*float64(len(s.Periods)+1)
	}
	covers := next.Equal(s.End) && len(s.Periods) == len(row.PlanChanges)+1
	counters := sum.Messages == row.Messages && sum.Bytes == row.Bytes
	gauges := same(sum.Channels, row.Channels) && same(sum.Connections, row.Connections)
	if !covers || !counters || !gauges {
		m.violate("the periods of %s do not add up to %+v: %+v %s", s.Key, row, s.Periods, s.PeriodsUnavailable)
	}
}

// checkPeriods compares a statement's periods with the client's own count under each plan.
func (m *billingModel) checkPeriods(s *statement.Statement, plans []planUse, batches []publishedBatch) {
	var got, want string
	for _, p := range s.Periods {
		got += fmt.Sprintf(" %s=%d", p.Plan, p.Messages.Total)
	}
	for i, use := range plans {
		from, until := max(use.since.UnixMilli(), s.Start.UnixMilli()), s.End.UnixMilli()
		if i+1 < len(plans) {
			until = min(until, plans[i+1].since.UnixMilli())
		}
		var messages uint64
		for _, b := range batches {
			if at := b.at.UnixMilli(); at > from && at <= until {
				messages += b.messages
			}
		}
		if from < until {
			want += fmt.Sprintf(" %s=%d", use.plan, messages)
		}
	}
	if got != want {
		m.violate("%s has these messages under the plans:%s, want%s", s.Key, got, want)
	}
}

// runPlanChanges changes a plan immediately after each publish. With faults, a leader loses power at one of its writes around the change.
func runPlanChanges(t *testing.T, seed uint64, before time.Duration, faults bool) {
	runBilling(t, seed, before, func(r *billingRun) {
		app, account := r.apps[0], r.accounts[0]
		r.request("POST", "/accounts", `{"id":"`+account.ID+`","plan":"pro"}`, "")
		account.exists, account.plan, account.Incarnation = true, "pro", 1
		r.step("create", app, account)
		time.Sleep(recordingDelay)
		plans, settling := []planUse{{plan: account.plan}}, recordingDelay
		if faults {
			settling += failoverDelay
		}
		for time.Until(monthEnd) > 2*settling {
			time.Sleep(time.Duration(r.rng.Int64N(int64(time.Second))))
			r.publishOn(r.through(), 1)
			if faults {
				time.Sleep(uncommittedUsage) // a failover may move later usage to the next plan
				r.arm(time.Now(), 1+r.rng.IntN(8))
			}
			began := time.Now()
			r.step("plan", app, account)
			plans = append(plans, planUse{account.plan, began})
			time.Sleep(settling)
			r.disarm()
		}
		time.Sleep(time.Until(monthEnd))
		var list statement.List
		r.Eventually("the statement is issued", func() error {
			answer := r.request("GET", "/accounts/"+account.ID+"/statements", "", "")
			r.Must(json.Unmarshal([]byte(answer), &list))
			if len(list.Statements) == 0 {
				return fmt.Errorf("the list is %s", answer)
			}
			return nil
		})
		r.checkPeriods(&list.Statements[0], plans, r.batches)
	})
}

func TestBillingOfPlanChanges(t *testing.T) { runPlanChanges(t, 0, 25*time.Second, false) }

func TestBillingUnderFaultsAtPlanChanges(t *testing.T) {
	t.Parallel()
	for i := range *billingSeeds {
		seed := uint64(*first + i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runPlanChanges(t, seed, 100*time.Second, true) })
	}
}
