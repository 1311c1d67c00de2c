package audit

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"innkeeper/cluster/tables"
	"innkeeper/transport/control"
	"innkeeper/transport/control/paging"
	"innkeeper/transport/web/redact"
)

const defaultLimit = 100

// Page is the response to GET /audit.
type Page struct {
	Entries []Entry `json:"entries"` // the newest first
	Next    string  `json:"next,omitempty"`
	Stale   string  `json:"stale,omitempty"`
}

type query struct {
	paging.Query
	importantOnly bool
	contains      string // in lower case
}

func parseQuery(values url.Values) (q query, err error) {
	if q.Query, err = paging.Parse(values); err != nil {
		return q, err
	}
	q.contains = strings.ToLower(strings.TrimSpace(cmp.Or(values.Get("contains"), q.Search)))
	q.Limit, q.Search = cmp.Or(q.Limit, defaultLimit), ""
	text := cmp.Or(values.Get("important"), "false")
	if q.importantOnly, err = strconv.ParseBool(text); err != nil {
		return q, fmt.Errorf("parameter important is %.40q; it must be true or false", text)
	}
	return q, nil
}

func (q query) accepts(e *Entry) bool {
	has := func(field string) bool { return strings.Contains(strings.ToLower(field), q.contains) }
	return (e.Important || !q.importantOnly) && (q.contains == "" || slices.ContainsFunc([]string{e.Change, e.Made, e.By, e.From}, has))
}

// Serve answers GET /audit.
func (t *Trail) Serve(w http.ResponseWriter, r *http.Request) {
	q, err := parseQuery(r.URL.Query())
	if err != nil {
		control.Refuse(w, &control.Error{Status: http.StatusBadRequest, Message: err.Error()})
		return
	}
	page := t.page(q)
	if !control.IsAdmin(r.Context()) {
		for i := range page.Entries { // the refusal of a rule quotes its URL
			page.Entries[i].Problem = redact.Paths(page.Entries[i].Problem)
		}
	}
	paging.Link(w.Header(), r.URL.Query(), page.Next)
	control.Reply(w, http.StatusOK, page)
}

// page merges the first entries of each class with those of earlier releases, which are not in order.
func (t *Trail) page(q query) (page Page) {
	var found []Entry
	for row := range t.rows(tables.Range{Limit: q.Limit}) {
		if strings.HasPrefix(row.Key, classMark) {
			break
		}
		if e, ok := t.decode(row); ok && q.accepts(&e) {
			found = append(found, e)
		}
	}
	found = append(found, t.first(importantPrefix, q)...)
	if !q.importantOnly {
		found = append(found, t.first(routinePrefix, q)...)
	}
	page.Entries, page.Next = paging.Unordered(q.Query, slices.Values(found), func(e Entry) string { return e.position() })
	if t.Stale != nil {
		page.Stale = t.Stale()
	}
	return page
}

// first returns the entries of a class that belong on a page, and one more if there is one.
func (t *Trail) first(prefix string, q query) (list []Entry) {
	for row := range t.rows(tables.Range{Prefix: prefix, After: prefix + q.After, Limit: q.Limit + 1}) {
		if e, ok := t.decode(row); ok && q.accepts(&e) {
			if list = append(list, e); len(list) > q.Limit {
				break
			}
		}
	}
	return list
}

// rows yields all rows from the beginning of a range. It reads r.Limit of them at a time.
func (t *Trail) rows(r tables.Range) iter.Seq[tables.Row] {
	return func(yield func(tables.Row) bool) {
		for rows := t.Log.Scan(Table, r); len(rows) > 0; rows = t.Log.Scan(Table, r) {
			for _, row := range rows {
				if r.After = row.Key; !yield(row) {
					return
				}
			}
		}
	}
}

func (t *Trail) decode(row tables.Row) (e Entry, ok bool) {
	if json.Unmarshal(row.Value, &e) != nil {
		return e, false
	}
	if !strings.HasPrefix(row.Key, classMark) {
		e.Important = t.important(e.Change)
	}
	return e, true
}
