package statement

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"innkeeper/transport/billing/accounts"
	"innkeeper/transport/billing/attribution"
	"innkeeper/transport/billing/coverage"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/usage"
	"innkeeper/transport/control"
	"innkeeper/transport/control/paging"
)

// Service reads statements on any core node.
type Service struct {
	Usage *usage.Service
}

// query selects statements.
type query struct {
	page      paging.Query
	format    string
	id, month string
	ends      meter.Period // contains the ends of the selected cycles
	// monthEnded reports that all sign-ups of the month had been recorded before the accounts were listed.
	monthEnded bool
	// customer is the only incarnation that may be shown, or 0 for an operator.
	customer                int
	superseded, withoutApps bool
	byPeriod                bool          // an export has one row for each period of a plan
	percent                 *atomic.Int64 // receives the progress, unless it is nil
}

func (s *Service) parseQuery(r *control.Request) (query, error) {
	page, pageErr := r.Paging()
	format, formatErr := r.Choice("format", "json", "csv", "xlsx")
	revisions, revisionsErr := r.Choice("revisions", "all")
	rows, rowsErr := r.Choice("rows", "account", "periods")
	q := query{
		page: page, format: format, id: r.Query().Get("id"), month: strings.TrimSpace(r.Query().Get("month")),
		ends: meter.Period{ToMs: math.MaxInt64}, superseded: revisions != "", withoutApps: rows != "", byPeriod: rows == "periods",
	}
	if q.month != "" {
		p, bad := meter.ParsePeriod(q.month, "", "", time.UTC, 0)
		if bad != nil {
			return q, invalid(bad.Field, "%s", bad.Text)
		}
		q.ends = meter.Period{FromMs: p.FromMs, ToMs: p.ToMs + 35*dayMs}
		q.monthEnded = p.ToMs <= min(s.Usage.Archive.Watermark().FinalMs, s.Usage.Clock.Now().UnixMilli())
	}
	if q.id != "" {
		text, _, _ := strings.Cut(q.id, "-")
		end, err := time.Parse(idTimeLayout, text)
		if err != nil {
			return q, invalid("id", "%.60q is not the ID of a statement, such as 20260201T0000Z-1-1", q.id)
		}
		q.ends = instant(end.UnixMilli())
	}
	if q.superseded && q.exports() {
		return q, invalid("revisions", "cannot be combined with format=%s, because the rows would add up to too much; use JSON", format)
	}
	return q, cmp.Or(pageErr, formatErr, revisionsErr, rowsErr)
}

func invalid(field, format string, args ...any) error {
	return control.Invalid(control.Problem{Field: field, Message: fmt.Sprintf(format, args...)})
}

func (q query) setProgress(percent int) {
	if q.percent != nil {
		q.percent.Store(int64(percent))
	}
}

func (q query) exports() bool { return q.format == "csv" || q.format == "xlsx" }

// ListAll implements GET /v1/statements. Its pages are of accounts.
func (s *Service) ListAll(r *control.Request) (any, error) {
	q, err := s.parseQuery(r)
	if err != nil {
		return nil, err
	}
	if q.month == "" {
		return nil, invalid("month", "is required; give the month in which the cycles began, such as 2026-01, or select one account")
	}
	ids, next, _ := paging.Ordered(q.page, s.Usage.Book.Accounts, func(id string) (string, bool, error) { return id, true, nil }) // nothing fails
	progress, err := r.Choice("progress", "true", "false")
	if err != nil {
		return nil, err
	}
	q.page, q.percent = paging.Query{}, new(atomic.Int64)
	run := func() (any, error) {
		list, err := s.list(r.Context(), ids, q)
		if err != nil {
			return nil, err
		}
		list.Next = next
		return answer(r, q, list, q.month), nil
	}
	if progress == "true" && !q.exports() {
		return control.Slow{Run: run, Percent: func() int { return int(q.percent.Load()) }}, nil
	}
	return run()
}

// ListOfAccount implements GET /v1/accounts/{account}/statements. It includes the deleted accounts that have had the ID.
func (s *Service) ListOfAccount(r *control.Request) (any, error) {
	subject := attribution.Subject{Kind: attribution.Account, ID: r.Path("account")}
	s.Usage.Book.Sync()
	if now, _ := s.Usage.Current.Observe(subject); now.Ended && len(s.Usage.Book.History(subject)) == 0 {
		return nil, control.NotFound("account", subject.ID)
	}
	incarnation, err := usage.ReadIncarnation(r)
	if err != nil {
		return nil, err
	}
	return s.ListOwn(r, meter.Account{ID: subject.ID, Incarnation: incarnation})
}

// ListOwn implements GET /account/statements. No parameter selects another account or incarnation.
func (s *Service) ListOwn(r *control.Request, account meter.Account) (any, error) {
	q, err := s.parseQuery(r)
	if err != nil {
		return nil, err
	}
	q.customer = account.Incarnation
	list, err := s.list(r.Context(), []string{account.ID}, q)
	if err != nil {
		return nil, err
	}
	current, err := s.running(account.ID)
	c := current.billed()
	list.Current = &Running{timeOf(c.FromMs), timeOf(c.ToMs), c.Zone, timeOf(signUpOf(current.life)), s.latestCustomer(current.account)}
	return answer(r, q, list, account.ID), err
}

// latestCustomer returns the incarnation that has an ID, or had it last. After a deletion, the current one is that of a future account.
func (s *Service) latestCustomer(current meter.Account) int {
	subject := attribution.Subject{Kind: attribution.Account, ID: current.ID}
	if now, _ := s.Usage.Current.Observe(subject); now.Ended {
		return max(current.Incarnation-1, s.Usage.Book.History(subject).Last().Incarnation)
	}
	return current.Incarnation
}

func answer(r *control.Request, q query, list *List, name string) any {
	r.SetNext(list.Next)
	if !q.exports() {
		return list
	}
	table := list.Table
	if q.byPeriod {
		table = list.TableByPeriod
	}
	file := table().Download("statements-"+name, q.format)
	if q.month != "" {
		file.Header = http.Header{"X-Innkeeper-Pending": {strconv.Itoa(list.Pending)}}
	}
	return file
}

// Report implements usage.Service.Statement.
func (s *Service) Report(ctx context.Context, p meter.Period, selection usage.Selection) (report *usage.Report, err error) {
	list, err := s.list(ctx, []string{selection.Account}, query{ends: instant(p.ToMs), customer: selection.Customer})
	if err != nil {
		return nil, err
	}
	record, _, _ := accounts.Read(s.Usage.Log, selection.Account) // a row that cannot be decoded has no settings
	for _, statement := range slices.Backward(list.Statements) {
		if selection.ByPlan {
			statement.Rows[0].Division = statement.Division
		}
		regular := record.Cycles[statement.Incarnation].At(p.ToMs - 1) // a first cycle is also found by its regular start
		switch {
		case statement.Start.UnixMilli() != p.FromMs && regular.Period != p:
		case report == nil:
			report = &statement.Report
			report.Start = timeOf(p.FromMs)
		default: // the ID was reused within the cycle
			report.Rows = append(report.Rows, statement.Rows...)
			report.Complete = report.Complete && statement.Complete
			report.Gaps = append(report.Gaps, slices.DeleteFunc(statement.Gaps, func(g usage.Gap) bool { return slices.Contains(report.Gaps, g) })...)
		}
	}
	if report == nil {
		return s.runningReport(ctx, p, selection)
	}
	return report, nil
}

func (s *Service) list(ctx context.Context, ids []string, q query) (*List, error) {
	covered := coverage.Read(s.Usage.Log)
	corrections, present, statements := covered.Corrections(), s.newPresenter(covered), store{s.Usage}
	list := &List{Statements: []Statement{}}
	pending := s.pending(ids, q, covered) // first, so that a cycle is either pending or listed
	// Reading the files and decoding the statements each count as half of the work.
	reading := meter.WithProgress(ctx, func(fraction float64) { q.setProgress(int(50 * fraction)) })
	heads, err := statements.heads(reading, s.incarnations(ids, q), sinceFirstSignUp(s.Usage.Book, ids, q.ends))
	if err != nil {
		return nil, err
	}
	if q.page.After != "" {
		last := slices.IndexFunc(heads, func(h head) bool { return h.id() == q.page.After })
		if last < 0 {
			return nil, invalid("after", "%.60q is not the ID of a listed statement; use the field next of the previous page", q.page.After)
		}
		heads = heads[last+1:]
	}
	for i, h := range heads {
		q.setProgress(50 + 50*i/len(heads))
		if q.id != "" && h.id() != q.id {
			continue
		}
		found, err := statements.read(ctx, h)
		if errors.Is(err, errLost) { // the leader replaces it
			continue
		}
		if err != nil {
			return nil, err
		}
		found.Superseded = found.supersededBy(corrections)
		if !found.Superseded { // the cursor stays behind while any earlier cycle fails
			delete(pending, ref{account: h.account, endMs: h.endMs})
		}
		if found.Superseded && !q.superseded || q.month != "" && found.Month != q.month {
			continue
		}
		if n := len(list.Statements); n > 0 && n == q.page.Limit {
			list.Next = list.Statements[n-1].ID
			break
		}
		list.Statements = append(list.Statements, present.statement(h, found, q))
	}
	list.Pending = len(pending)
	if q.month != "" {
		list.Final = new(q.monthEnded && list.Pending == 0)
	}
	return list, nil
}

// presenter completes stored statements for one response.
type presenter struct {
	usage   *usage.Service
	dropped []usage.DroppedGap
}

func (s *Service) newPresenter(covered coverage.Coverage) presenter {
	s.Usage.Book.Sync()
	return presenter{s.Usage, s.Usage.DroppedGaps(covered)}
}

func (p presenter) statement(h head, found *stored, q query) Statement {
	if q.withoutApps || q.customer != 0 && found.Assumed { // without shares, an app's row may include the usage of its previous account
		found.Rows = slices.Clone(found.Rows[:1])
	}
	p.usage.AddDropped(&found.Report, h.account, p.dropped)
	life := lifeOf(p.usage.Book, h.account)
	found.Key, found.SignedUp, found.Deleted = h.cycleKey(), timeOf(signUpOf(life)), timeOf(deletionBefore(life, h.endMs))
	found.noteMissingPeriods()
	return found.Statement
}

func (q query) shows(incarnation int) bool { return q.customer == 0 || q.customer == incarnation }

func (s *Service) incarnations(ids []string, q query) (list []meter.Account) {
	for _, id := range ids {
		for n := 1; n <= s.Usage.Archive.Incarnations.OfAccount(id); n++ {
			if q.shows(n) {
				list = append(list, meter.Account{ID: id, Incarnation: n})
			}
		}
	}
	return list
}

// pending returns the selected cycles that end after the cursor, without revisions.
func (s *Service) pending(ids []string, q query, covered coverage.Coverage) map[ref]bool {
	if q.month == "" {
		return nil
	}
	cycles := map[ref]bool{}
	issued, _ := readCursor(s.Usage.Log, covered)
	s.Usage.Book.Sync()
	for _, id := range ids {
		for _, b := range billsOf(s.Usage, id, q.ends, 0) {
			if b.billed().Month == q.month && b.ToMs > issued.ThroughMs && q.shows(b.account.Incarnation) {
				cycles[ref{account: b.account, endMs: b.ToMs}] = true
			}
		}
	}
	return cycles
}
