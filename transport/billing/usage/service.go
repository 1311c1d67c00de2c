package usage

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"innkeeper/cluster/clock"
	"innkeeper/cluster/tables"
	"innkeeper/transport/billing/attribution"
	"innkeeper/transport/billing/cycle"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/control"
	"innkeeper/transport/control/paging"
)

// Service builds reports.
type Service struct {
	Log       tables.Log
	Archive   *meter.Archive
	Retention meter.Retention
	Book      *attribution.Book
	Current   attribution.Source
	// Stored returns the stored bytes of at least the given apps. complete is false if a node did not answer.
	Stored func(ctx context.Context, apps []string) (byApp map[string]int64, complete bool)
	// Statement returns the stored report of the selected account's billing cycle, or nil if the period is not one.
	Statement func(context.Context, meter.Period, Selection) (*Report, error)
	// Retained returns the bytes that each app retains in memory. It may be nil.
	Retained func() map[string]int64
	Clock    *clock.Clock // nil: the local clock
}

// Selection says which rows a report has. The zero value selects all.
type Selection struct {
	Account, App string
	// Accounts replaces Page with a sorted list of IDs.
	Accounts []string
	// Page selects accounts, each with all its apps.
	Page paging.Query
	// ByAccount gives an app that has moved one row for each of its accounts.
	ByAccount bool
	// Customer restricts the report to what that incarnation of Account may see. With 0, it has all incarnations.
	Customer int
	// ByPlan divides the row of each account by plan.
	ByPlan bool
	// Ranges adds the minimum and the mean to the gauges of accounts.
	Ranges bool
}

// Get implements GET /v1/usage.
func (s *Service) Get(r *control.Request) (any, error) {
	page, err := r.Paging()
	if err != nil {
		return nil, err
	}
	split, err := r.Choice("split", "account")
	if err != nil {
		return nil, err
	}
	for _, name := range []string{"account", "app", "month"} {
		if r.Query().Has(name) && r.Query().Get(name) == "" { // as from an unset variable
			return nil, control.Invalid(control.Problem{Field: name, Message: "is empty; give it a value, or omit it"})
		}
	}
	selection := Selection{Account: r.Query().Get("account"), App: r.Query().Get("app"), Page: page, ByAccount: split != ""}
	selection.Customer, err = ReadIncarnation(r)
	if err != nil {
		return nil, err
	}
	if selection.Customer != 0 {
		if selection.Account == "" {
			return nil, control.Invalid(control.Problem{Field: "incarnation", Message: "selects a customer of one account; add the parameter account"})
		}
		selection.ByAccount = true // otherwise an app that has moved belongs only to its last account
	}
	return s.answer(r, selection)
}

// ReadIncarnation returns the customer that an operator selects among those of a reused account ID, or 0 for all.
func ReadIncarnation(r *control.Request) (int, error) {
	if !r.Query().Has("incarnation") {
		return 0, nil
	}
	text := r.Query().Get("incarnation")
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return 0, control.Invalid(control.Problem{Field: "incarnation", Message: fmt.Sprintf("is %.40q; it must be a whole number from 1", text)})
	}
	return n, nil
}

// GetOwn is Get for a customer. No parameter selects another account.
func (s *Service) GetOwn(r *control.Request, account meter.Account) (any, error) {
	return s.answer(r, Selection{Account: account.ID, Customer: account.Incarnation, ByAccount: true})
}

func (s *Service) answer(r *control.Request, selection Selection) (any, error) {
	format, err := r.Choice("format", "json", "csv", "xlsx")
	if err != nil {
		return nil, err
	}
	period, zone, bad := s.readPeriod(r.Query())
	if bad != nil {
		return nil, control.Invalid(control.Problem{Field: bad.Field, Message: bad.Text})
	}
	progress, err := r.Choice("progress", "true", "false")
	if err != nil {
		return nil, err
	}
	rows, rowsErr := r.Choice("rows", "periods")
	ranges, rangesErr := r.Choice("ranges", "true", "false")
	if err := cmp.Or(rowsErr, rangesErr); err != nil {
		return nil, err
	}
	selection.ByPlan, selection.Ranges = rows != "", ranges == "true"
	if selection.ByPlan && selection.App != "" {
		return nil, control.Invalid(control.Problem{Field: "rows", Message: "periods cannot be combined with app, because only accounts are divided by plan; select the app's account"})
	}
	var percent atomic.Int64
	ctx := meter.WithProgress(r.Context(), func(fraction float64) { percent.Store(max(percent.Load(), int64(100*fraction))) })
	exports := format == "csv" || format == "xlsx"
	run := func() (any, error) {
		report, err := s.available(ctx, period, selection)
		if err == nil && selection.ByPlan {
			err = s.divideAccounts(ctx, period, report)
		}
		if err != nil {
			return nil, err
		}
		r.SetNext(report.Next)
		if !exports {
			return report, nil
		}
		name := fmt.Sprintf("usage-%s-%s", report.Start.In(zone).Format(time.DateOnly), report.End.Add(-time.Minute).In(zone).Format(time.DateOnly))
		if selection.ByPlan {
			return report.TableByPeriod().Download(name, format), nil
		}
		return TableOf(report).Download(name, format), nil
	}
	if progress == "true" && !exports && selection.Customer == 0 { // the portal has to see errors, to hide their details
		return control.Slow{Run: run, Percent: func() int { return int(percent.Load()) }}, nil
	}
	return run()
}

// available is Report for a period whose intervals may have expired. It then returns the account's statement, or a refusal.
func (s *Service) available(ctx context.Context, period meter.Period, selection Selection) (*Report, error) {
	covered, watermark, nowMs := s.coverage(), s.Archive.Watermark(), s.Clock.Now().UnixMilli()
	if selection.Account != "" && selection.App == "" && len(period.Expired(covered, watermark, nowMs)) > 0 {
		if report, err := s.Statement(ctx, period, selection); report != nil || err != nil {
			return report, err
		}
	}
	if bad := period.Check(covered, watermark, nowMs); bad != nil {
		return nil, control.Invalid(control.Problem{Field: bad.Field, Message: bad.Text})
	}
	return s.Report(ctx, period, selection)
}

func (s *Service) readPeriod(q url.Values) (period meter.Period, zone *time.Location, bad *meter.BadParam) {
	if zone, bad = cycle.ParseZone(q.Get("timezone")); bad != nil {
		return period, nil, bad
	}
	now := s.Clock.Now()
	period, bad = meter.ParsePeriod(q.Get("month"), q.Get("start"), q.Get("end"), zone, now.UnixMilli())
	switch {
	case bad != nil || period.FromMs <= now.UnixMilli():
	case q.Get("month") != "":
		bad = &meter.BadParam{Field: "month", Text: fmt.Sprintf("%.40q is in the future; the current month in %s is %s", q.Get("month"), zone, now.In(zone).Format("2006-01"))}
	default:
		bad = &meter.BadParam{Field: "start", Text: fmt.Sprintf("%.40q is in the future; it is now %s", q.Get("start"), now.In(zone).Format(time.RFC3339))}
	}
	return period, zone, bad
}
