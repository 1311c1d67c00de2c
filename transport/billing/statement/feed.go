package statement

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"math"
	"slices"

	"innkeeper/transport/billing/coverage"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/control"
)

const (
	defaultFeedLimit, maxFeedLimit = 100, 1000
	// feedWindowMs is the range of ends that is read together. It bounds the memory to about one statement per account.
	feedWindowMs = 32 * dayMs
)

// Feed is a page of the statements that were issued or revised after a position.
type Feed struct {
	Statements []Statement `json:"statements"`
	// Cursor continues after this page.
	Cursor string `json:"cursor"`
	// More reports that the next page is available already.
	More bool `json:"more"`
}

// position orders the feed. The issuer proceeds by the ends of the cycles, and goes back only after a clock correction or a loss. Each of those
// begins a new round. A position is derived from the statement alone, so one that is issued again after a restore has the same position.
type position struct {
	Round       int    `json:"r"`
	EndMs       int64  `json:"e"`
	Account     string `json:"a,omitempty"`
	Incarnation int    `json:"i,omitempty"`
}

// roundOf counts the corrections up to a term, plus a number of losses.
func roundOf(corrected uint64, losses int, corrections []coverage.Gap) int {
	round := losses
	for _, g := range corrections {
		if g.Term <= corrected {
			round++
		}
	}
	return round
}

func (h head) position(round int) position {
	return position{round, h.endMs, h.account.ID, h.account.Incarnation}
}

func (p position) compare(o position) int {
	return cmp.Or(cmp.Compare(p.Round, o.Round), cmp.Compare(p.EndMs, o.EndMs), cmp.Compare(p.Account, o.Account), cmp.Compare(p.Incarnation, o.Incarnation))
}

func (p position) encode() string {
	text, _ := json.Marshal(p) // plain data
	return base64.RawURLEncoding.EncodeToString(text)
}

func parsePosition(cursor string) (p position, err error) {
	if cursor == "" {
		return p, nil
	}
	text, err := base64.RawURLEncoding.DecodeString(cursor)
	wellFormed := err == nil && json.Unmarshal(text, &p) == nil && p.encode() == cursor
	if !wellFormed || p.Round < 0 || p.EndMs < 0 {
		return p, invalid("cursor", "%.60q is not a cursor; use the field cursor of the previous response, or omit it to start with the first statement", cursor)
	}
	return p, nil
}

// Feed implements GET /v1/statements/feed.
func (s *Service) Feed(r *control.Request) (any, error) {
	page, pageErr := r.Paging()
	rows, rowsErr := r.Choice("rows", "account")
	after, cursorErr := parsePosition(r.Query().Get("cursor"))
	if err := cmp.Or(pageErr, rowsErr, cursorErr); err != nil {
		return nil, err
	}
	if err := s.Usage.Log.ReadIndex(r.Context()); err != nil { // the cursor may be from a node that is further ahead
		return nil, err
	}
	reader := s.newFeedReader(after, min(cmp.Or(page.Limit, defaultFeedLimit), maxFeedLimit), query{withoutApps: rows != ""})
	if reader.undone() {
		return nil, control.Conflict("the cursor is from a state that a restore has undone; start again without a cursor, and skip the keys that you have already billed")
	}
	if err := reader.read(r.Context()); err != nil {
		return nil, err
	}
	reader.page.Cursor = reader.after.encode()
	return &reader.page, nil
}

// feedReader fills one page.
type feedReader struct {
	*Service
	query       query
	limit       int
	corrections []coverage.Gap
	present     presenter
	firstMs     int64
	// throughMs is the time up to which no further statement can be issued in the current round.
	throughMs int64
	// begun is the last round that the issuer has recorded. It is below latest until a statement is due in that round.
	begun, latest int

	after position
	page  Feed
}

// newFeedReader reads the issuer's progress before any statement, so that all statements up to it are visible.
func (s *Service) newFeedReader(after position, limit int, q query) *feedReader {
	recorded, _ := storedCursor(s.Usage.Log)
	covered := coverage.Read(s.Usage.Log)
	current, corrections := recorded.rewound(covered), covered.Corrections()
	firstMs, _ := covered.FirstMonth()
	return &feedReader{
		Service: s, query: q, limit: limit, corrections: corrections, present: s.newPresenter(covered), firstMs: firstMs, throughMs: current.ThroughMs,
		begun: roundOf(recorded.Corrected, recorded.Losses, corrections), latest: roundOf(current.Corrected, current.Losses, corrections),
		after: after, page: Feed{Statements: []Statement{}},
	}
}

// undone reports whether the position follows a loss or a wrong clock of which the cluster no longer knows. Continuing would skip statements.
func (f *feedReader) undone() bool {
	inFuture := f.after.EndMs > max(f.throughMs, f.Usage.Clock.Now().UnixMilli()+dayMs)
	return f.after.Round > f.latest || f.after.Round == f.latest && inFuture
}

func (f *feedReader) read(ctx context.Context) error {
	if f.throughMs == 0 { // the issuer has not begun
		return nil
	}
	accounts := f.incarnations(slices.Collect(f.Usage.Book.Accounts("")), f.query)
	for round := f.after.Round; round <= f.begun; round++ {
		for _, ends := range f.windows(round) {
			heads, err := store{f.Usage}.heads(ctx, accounts, ends)
			if err != nil {
				return err
			}
			if proceed, err := f.add(ctx, round, heads); err != nil || !proceed {
				return err
			}
		}
	}
	if f.after.Round < f.begun { // the next request need not search the earlier rounds again
		f.after = position{Round: f.begun, EndMs: f.throughMs + 1}
	}
	return nil
}

// windows returns the ranges of ends that remain to be read in a round.
func (f *feedReader) windows(round int) (list []meter.Period) {
	fromMs := f.firstMs
	if round == f.after.Round {
		fromMs = max(fromMs, f.after.EndMs)
	}
	for ; fromMs <= f.throughMs; fromMs += feedWindowMs {
		list = append(list, meter.Period{FromMs: fromMs, ToMs: min(fromMs+feedWindowMs, f.throughMs+1)})
	}
	if round < f.begun { // a later round must not overtake the rest of this one
		list = append(list, meter.Period{FromMs: f.throughMs + 1, ToMs: math.MaxInt64})
	}
	return list
}

// add appends the statements of a round to the page. It returns false at the first one that has to wait for a later request.
func (f *feedReader) add(ctx context.Context, round int, heads []head) (proceed bool, err error) {
	slices.SortFunc(heads, func(a, b head) int { return a.position(round).compare(b.position(round)) })
	for _, h := range heads {
		if h.position(round).compare(f.after) <= 0 {
			continue
		}
		found, err := store{f.Usage}.read(ctx, h)
		switch {
		case errors.Is(err, errLost): // the leader replaces it
			continue
		case err != nil:
			return false, err
		case found.supersededBy(f.corrections) || roundOf(found.Corrected, found.Losses, f.corrections) != round:
			continue
		case h.endMs > f.throughMs:
			return false, nil
		case len(f.page.Statements) == f.limit:
			f.page.More = true
			return false, nil
		}
		f.page.Statements, f.after = append(f.page.Statements, f.present.statement(h, found, f.query)), h.position(round)
	}
	return true, nil
}
