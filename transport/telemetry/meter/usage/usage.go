// Package usage reports what each account and app has used in a period, for billing.
package usage

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"innkeeper/cluster/clock"
	"innkeeper/transport/admin/control"
	"innkeeper/transport/telemetry/meter"
)

// Report is the answer to GET /v1/usage.
type Report struct {
	Start time.Time `json:"start"`
	End   time.Time `json:"end"` // excluded
	// InProgress reports that the period has not ended, so the figures can still grow.
	InProgress bool `json:"inProgress"`
	// StoredBytesIncomplete reports that a node did not say how much it stores.
	StoredBytesIncomplete bool `json:"storedBytesIncomplete,omitempty"`
	// Rows has each account, followed by its apps. Deleted apps come last, because their account is no longer known.
	Rows []Row `json:"rows"`
}

// Row is the usage of one account or app.
type Row struct {
	Scope   string `json:"scope"` // account or app
	Account string `json:"account"`
	App     string `json:"app,omitempty"`
	Name    string `json:"name,omitempty"`
	Plan    string `json:"plan,omitempty"`
	Deleted bool   `json:"deleted,omitempty"`

	Channels    Gauge `json:"channels"`
	Connections Gauge `json:"connections"`
	// Regions breaks Connections down by the region of the node, sorted by name. Nodes without a region are left out.
	Regions []Region `json:"regions,omitempty"`

	Messages Traffic `json:"messages"`
	Bytes    Traffic `json:"bytes"`
	// StoredBytes is the size of the stored messages at the time of the report, summed over all replicas.
	StoredBytes int64 `json:"storedBytes"`
	// RetainedBytes is the estimated memory of the channels at the time of the report, without replicas.
	RetainedBytes int64 `json:"retainedBytes"`
}

// Gauge describes a number of open channels or connections over the period.
type Gauge struct {
	Peak    int64     `json:"peak"`
	PeakAt  time.Time `json:"peakAt,omitzero"` // when the peak was first reached
	Minutes float64   `json:"minutes"`         // the sum of the minutes for which each was open
}

// Traffic counts messages or their bytes.
type Traffic struct {
	Total     uint64 `json:"total"`
	Published uint64 `json:"published"`
	Delivered uint64 `json:"delivered"`
}

// App describes an app that exists.
type App struct{ ID, Account, Name string }

// Service builds reports.
type Service struct {
	Archive   *meter.Archive
	Retention meter.Retention
	Apps      func() ([]App, error)
	// Plan returns the plan of an "app" or "account", or "".
	Plan func(scope, id string) string
	// Stored returns the stored bytes of each app. complete is false if a node did not answer.
	Stored func(context.Context) (byApp map[string]int64, complete bool)
	// Retained returns the bytes that each app retains in memory. It may be nil.
	Retained func() map[string]int64
	Clock    *clock.Clock // nil: the local clock
}

// Get implements GET /v1/usage.
func (s *Service) Get(r *control.Request) (any, error) {
	q, nowMs := r.Query(), s.Clock.Now().UnixMilli()
	period, bad := meter.ParsePeriod(q.Get("month"), q.Get("start"), q.Get("end"), nowMs)
	switch {
	case bad != nil:
	case period.FromMs <= nowMs:
		bad = period.Check(s.Retention, nowMs)
	case q.Get("month") != "":
		bad = &meter.BadParam{Field: "month", Text: fmt.Sprintf("%.40q is in the future; the current month in UTC is %s", q.Get("month"), meter.Month.ID(nowMs))}
	default:
		bad = &meter.BadParam{Field: "start", Text: fmt.Sprintf("%.40q is in the future; it is now %s", q.Get("start"), time.UnixMilli(nowMs).UTC().Format(time.RFC3339))}
	}
	format := strings.ToLower(q.Get("format"))
	if !slices.Contains([]string{"", "json", "csv", "xlsx"}, format) {
		bad = &meter.BadParam{Field: "format", Text: fmt.Sprintf("%.40q is not a format; use json, csv or xlsx", format)}
	}
	if bad != nil {
		return nil, control.Invalid(control.Problem{Field: bad.Field, Message: bad.Text})
	}
	report, err := s.Report(r.Context(), period, q.Get("account"), q.Get("app"))
	if err != nil || format == "" || format == "json" {
		return report, err
	}
	name := fmt.Sprintf("usage-%s-%s.%s", report.Start.Format(time.DateOnly), report.End.Add(-time.Minute).Format(time.DateOnly), format)
	if format == "xlsx" {
		return control.Download{Name: name, ContentType: xlsxType + ".sheet", Content: report.XLSX()}, nil
	}
	return control.Download{Name: name, ContentType: "text/csv; charset=utf-8", Content: report.CSV()}, nil
}

// Report returns the usage in a period, of one account or one app if either is given.
func (s *Service) Report(ctx context.Context, period meter.Period, account, app string) (*Report, error) {
	now := s.Clock.Now()
	report := &Report{Start: time.UnixMilli(period.FromMs).UTC(), End: time.UnixMilli(period.ToMs).UTC(), InProgress: now.UnixMilli() < period.ToMs}
	active, err := s.Archive.SeriesOf(period)
	if err != nil {
		return nil, err
	}
	rows, err := s.scopes(active)
	if err != nil {
		return nil, err
	}
	stored, complete := s.Stored(ctx)
	report.StoredBytesIncomplete = !complete
	var retained map[string]int64
	if s.Retained != nil {
		retained = s.Retained()
	}
	for series, row := range rows {
		if row.Scope == "app" && series == s.Archive.Incarnations.Current(series) {
			row.StoredBytes, row.RetainedBytes = stored[row.App], retained[row.App]
			if owner := rows[meter.AccountSeries(row.Account)]; owner != nil {
				owner.StoredBytes += row.StoredBytes
				owner.RetainedBytes += row.RetainedBytes
			}
		}
	}
	maps.DeleteFunc(rows, func(_ string, row *Row) bool {
		return account != "" && row.Account != account || app != "" && row.App != app
	})
	switch {
	case len(rows) > 0:
	case app != "":
		return nil, control.NotFound("app", app)
	case account != "":
		return nil, control.NotFound("account", account)
	}
	sums, err := s.Archive.Sums(slices.Collect(maps.Keys(rows)), period, now.UnixMilli())
	if err != nil {
		return nil, err
	}
	if err := s.addRegions(rows, active, period, now.UnixMilli()); err != nil {
		return nil, err
	}
	report.Rows = make([]Row, 0, len(rows))
	for series, row := range rows {
		if sum := sums[series]; sum.Active() || !row.Deleted || len(rows) == 1 {
			row.fill(sum)
			if series == s.Archive.Incarnations.Current(series) {
				row.Plan = s.Plan(row.Scope, cmp.Or(row.App, row.Account))
			}
			report.Rows = append(report.Rows, *row)
		}
	}
	const last = "\xff" // after every account id
	slices.SortFunc(report.Rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(cmp.Or(a.Account, last), cmp.Or(b.Account, last)), cmp.Compare(a.App, b.App))
	})
	return report, nil
}

// scopes returns an empty row, by series, for each account and app that exists or has an active series.
func (s *Service) scopes(active []string) (map[string]*Row, error) {
	rows := map[string]*Row{}
	for _, series := range active {
		if app, ok := meter.AppOfSeries(series); ok {
			rows[series] = &Row{Scope: "app", App: app, Deleted: true}
		} else if account, ok := strings.CutPrefix(series, meter.AccountSeries("")); ok && account != "" {
			rows[series] = &Row{Scope: "account", Account: account, Deleted: true}
		}
	}
	apps, err := s.Apps()
	for _, app := range apps {
		rows[s.Archive.Incarnations.Current(meter.AppSeries(app.ID))] = &Row{Scope: "app", Account: app.Account, App: app.ID, Name: app.Name}
		rows[meter.AccountSeries(app.Account)] = &Row{Scope: "account", Account: app.Account}
	}
	return rows, err
}

func (r *Row) fill(sum *meter.Row) {
	c := &sum.Counters
	r.Channels, r.Connections = gauge(sum.Channels, sum.ChannelsPeakAt), gauge(sum.Connections, sum.ConnectionsPeakAt)
	r.Messages = Traffic{c.Messages(), c.Messages() - c[meter.OutboundRealtime], c[meter.OutboundRealtime]}
	r.Bytes = Traffic{c.Bytes(), c.Bytes() - c[meter.OutboundRealtimeBytes], c[meter.OutboundRealtimeBytes]}
}

func gauge(g meter.Gauge, peakAt int64) Gauge {
	out := Gauge{Peak: g.Peak, Minutes: math.Round(float64(g.Area)/600) / 100}
	if peakAt != 0 {
		out.PeakAt = time.Unix(peakAt, 0).UTC()
	}
	return out
}
