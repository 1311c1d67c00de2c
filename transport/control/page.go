package control

import (
	"fmt"
	"slices"
	"strings"

	"innkeeper/transport/control/paging"
)

// Paging returns the page that a request selects.
func (r *Request) Paging() (paging.Query, error) {
	q, err := paging.Parse(r.Query())
	if err != nil {
		return q, Invalid(Problem{Field: "limit", Message: strings.TrimPrefix(err.Error(), "parameter limit ")})
	}
	return q, nil
}

// SetNext makes the response link to the page after a cursor. An empty cursor means that this page is the last.
func (r *Request) SetNext(cursor string) { r.next = cursor }

// Choice returns a parameter that is either absent or one of some values, in any letter case.
func (r *Request) Choice(name string, values ...string) (string, error) {
	given := strings.ToLower(strings.TrimSpace(r.Query().Get(name)))
	if given != "" && !slices.Contains(values, given) {
		return "", Invalid(Problem{Field: name, Message: fmt.Sprintf("is %.60q; it must be one of %s", given, strings.Join(values, ", "))})
	}
	return given, nil
}

// Page returns the page of a short list that a request selects, and links to the next one.
func Page[T any](r *Request, list []T, id func(T) string) ([]T, error) {
	q, err := r.Paging()
	if err != nil {
		return nil, err
	}
	list, r.next = paging.Slice(q, list, id)
	return list, nil
}
