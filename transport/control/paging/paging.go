// Package paging implements the parameters that the lists of the admin listener and the control API share:
//
//	?limit=N&after=ID&search=PREFIX
//
// A page is ordered by ID, and its cursor is the ID of its last item (keyset pagination). Items that are added or removed between two
// requests therefore never make a client miss or repeat another item. An ID may have two parts, such as APP/RULE.
package paging

import (
	"cmp"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// MaxLimit is the size of the largest page.
const MaxLimit = 1000

// Query selects a page. The zero value selects the whole list.
type Query struct {
	Limit  int    // 0 for no limit
	After  string // only greater IDs
	Search string // only IDs with this prefix
}

// Requested reports whether a request has any of the parameters.
func Requested(values url.Values) bool {
	return values.Get("limit")+values.Get("after")+values.Get("search") != ""
}

// Parse reads the parameters. Its error is about limit.
func Parse(values url.Values) (q Query, err error) {
	q.After, q.Search = values.Get("after"), strings.TrimSpace(values.Get("search"))
	if text := values.Get("limit"); text != "" {
		if q.Limit, err = strconv.Atoi(text); err != nil || q.Limit < 1 || q.Limit > MaxLimit {
			return Query{}, fmt.Errorf("parameter limit is %.100q; it must be a whole number from 1 to %d", text, MaxLimit)
		}
	}
	return q, nil
}

// Link adds the header that names the next page, unless next is empty. The link is relative, so it also works behind a proxy.
func Link(header http.Header, values url.Values, next string) {
	if next != "" {
		values.Set("after", next)
		header.Set("Link", fmt.Sprintf(`<?%s>; rel="next"`, values.Encode()))
	}
}

// Compare orders IDs by the part before their first slash, and then by the rest. That keeps the items of an app in the order of the apps.
func Compare(a, b string) int {
	first, _, _ := strings.Cut(a, "/")
	second, _, _ := strings.Cut(b, "/")
	return cmp.Or(strings.Compare(first, second), strings.Compare(a, b))
}

// Matches reports whether an ID belongs to this page or a later one.
func (q Query) Matches(id string) bool {
	return strings.HasPrefix(id, q.Search) && (q.After == "" || Compare(id, q.After) > 0)
}

// exceeded reports whether n items are more than a page.
func (q Query) exceeded(n int) bool { return q.Limit > 0 && n > q.Limit }

// Source yields IDs without slashes in order, from the first that is greater than after.
type Source func(after string) iter.Seq[string]

// One returns the Source of a single ID.
func One(id string) Source {
	return func(after string) iter.Seq[string] {
		return func(yield func(string) bool) { _ = id > after && yield(id) }
	}
}

// before returns the cursor from which a Source begins with an ID, or with the first one after it.
func before(id string) string {
	last := len(id) - 1
	if last < 0 || id[last] == 0 {
		return id[:max(last, 0)]
	}
	return id[:last] + string([]byte{id[last] - 1, 0xff}) // no UTF-8 text has the byte 0xff
}

// Ordered returns a page of a Source, and the cursor of the next one or "". load returns false to omit an ID. It is called only for the
// IDs up to the first item of the next page.
func Ordered[T any](q Query, source Source, load func(id string) (T, bool, error)) (page []T, next string, err error) {
	page = []T{}
	last := ""
	for id := range source(max(q.After, before(q.Search))) {
		if !strings.HasPrefix(id, q.Search) {
			break
		}
		item, ok, err := load(id)
		switch {
		case err != nil:
			return nil, "", err
		case !ok:
		case q.exceeded(len(page) + 1):
			return page, last, nil
		default:
			page, last = append(page, item), id
		}
	}
	return page, "", nil
}

// Nested returns a page of items whose IDs have the form OWNER/NAME. It visits only the owners up to the first item of the next page.
func Nested[T any](q Query, owners Source, itemsOf func(owner string) []T, id func(T) string) (page []T, next string) {
	afterOwner, _, _ := strings.Cut(q.After, "/")
	ownerPrefix, _, _ := strings.Cut(q.Search, "/")
	for owner := range owners(max(before(afterOwner), before(ownerPrefix))) {
		if !strings.HasPrefix(owner, ownerPrefix) || q.exceeded(len(page)) {
			break
		}
		for _, item := range itemsOf(owner) {
			if q.Matches(id(item)) {
				page = append(page, item)
			}
		}
	}
	return Unordered(q, slices.Values(page), id)
}

// Unordered returns a page of items that come in any order. It visits all of them, but holds at most two pages.
func Unordered[T any](q Query, items iter.Seq[T], id func(T) string) (page []T, next string) {
	type entry struct {
		id   string
		item T
	}
	var kept []entry
	trim := func() {
		slices.SortStableFunc(kept, func(a, b entry) int { return Compare(a.id, b.id) })
		if q.exceeded(len(kept)) {
			kept, next = kept[:q.Limit], kept[q.Limit-1].id
		}
	}
	for item := range items {
		if key := id(item); q.Matches(key) && (next == "" || Compare(key, next) < 0) {
			if kept = append(kept, entry{key, item}); q.exceeded(len(kept) / 2) {
				trim()
			}
		}
	}
	trim()
	page = make([]T, len(kept))
	for i := range kept {
		page[i] = kept[i].item
	}
	return page, next
}

// Slice is Unordered for a short list. If the query selects everything, the list keeps its order.
func Slice[T any](q Query, items []T, id func(T) string) (page []T, next string) {
	if q == (Query{}) {
		return items, ""
	}
	return Unordered(q, slices.Values(items), id)
}
