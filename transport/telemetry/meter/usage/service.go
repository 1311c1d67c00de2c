package usage

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"
	_ "time/tzdata" // containers and Windows have no database of time zones

	"innkeeper/cluster/clock"
	"innkeeper/cluster/tables"
	"innkeeper/transport/admin/control"
	"innkeeper/transport/admin/paging"
	"innkeeper/transport/telemetry/meter"
	"innkeeper/transport/telemetry/meter/attribution"
)

// Service builds reports.
type Service struct {
	Log       tables.Log
	Archive   *meter.Archive
	Retention meter.Retention
	Book      *attribution.Book
	Current   attribution.Source
	// Records reports whether leaders maintain the watermark and the Book.
	Records func() bool
	// Stored returns the stored bytes of at least the given apps. complete is false if a node did not answer.
	Stored func(ctx context.Context, apps []string) (byApp map[string]int64, complete bool)
	// Retained returns the bytes that each app retains in memory. It may be nil.
	Retained func() map[string]int64
	Clock    *clock.Clock // nil: the local clock
}

// Selection says which rows a report has. The zero value selects all.
type Selection struct {
	Account, App string
	// Page selects accounts, each with all its apps.
	Page paging.Query
	// ByAccount gives an app that has moved one row for each of its accounts.
	ByAccount bool
	// Customer restricts the report to what that incarnation of Account may see. It is 0 for an operator.
	Customer int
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
	return s.answer(r, Selection{Account: r.Query().Get("account"), App: r.Query().Get("app"), Page: page, ByAccount: split != ""})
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
	report, err := s.Report(r.Context(), period, selection)
	if err != nil {
		return nil, err
	}
	r.SetNext(report.Next)
	name := fmt.Sprintf("usage-%s-%s.%s", report.Start.In(zone).Format(time.DateOnly), report.End.Add(-time.Minute).In(zone).Format(time.DateOnly), format)
	switch format {
	case "xlsx":
		return control.Download{Name: name, ContentType: xlsxType + ".sheet", Content: report.XLSX()}, nil
	case "csv":
		return control.Download{Name: name, ContentType: "text/csv; charset=utf-8", Content: report.CSV()}, nil
	}
	return report, nil
}

func (s *Service) readPeriod(q url.Values) (period meter.Period, zone *time.Location, bad *meter.BadParam) {
	if zone, bad = parseZone(q.Get("timezone")); bad != nil {
		return period, nil, bad
	}
	now := s.Clock.Now()
	period, bad = meter.ParsePeriod(q.Get("month"), q.Get("start"), q.Get("end"), zone, now.UnixMilli())
	switch {
	case bad != nil:
	case period.FromMs <= now.UnixMilli():
		bad = period.Check(s.coverage(), s.Archive.Watermark(), now.UnixMilli())
	case q.Get("month") != "":
		bad = &meter.BadParam{Field: "month", Text: fmt.Sprintf("%.40q is in the future; the current month in %s is %s", q.Get("month"), zone, now.In(zone).Format("2006-01"))}
	default:
		bad = &meter.BadParam{Field: "start", Text: fmt.Sprintf("%.40q is in the future; it is now %s", q.Get("start"), now.In(zone).Format(time.RFC3339))}
	}
	return period, zone, bad
}

// parseZone reads an IANA name or an offset. The plus sign of an offset arrives as a space if the client did not escape it.
func parseZone(text string) (*time.Location, *meter.BadParam) {
	text = strings.TrimSpace(text)
	if text == "" || strings.EqualFold(text, "UTC") {
		return time.UTC, nil
	}
	for _, offset := range [...]string{text, "+" + text} {
		if t, err := time.Parse("-07:00", offset); err == nil {
			_, seconds := t.Zone()
			return time.FixedZone(offset, seconds), nil
		}
	}
	if zone, err := time.LoadLocation(text); err == nil && text != "Local" { // nodes may have different local zones
		return zone, nil
	}
	return nil, &meter.BadParam{Field: "timezone", Text: fmt.Sprintf("%.60q is not a time zone; write it like Europe/Berlin or +05:30, with that letter case", text)}
}
