package cli

import (
	"fmt"
	"net/url"
	"strconv"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/control/paging"
)

// terminalPage is the default length of a list that a person reads. A script gets the whole list, as it always has.
const terminalPage = 100

// pageFlags select a page of a list.
type pageFlags struct {
	Limit *int   `placeholder:"N" help:"Show at most N entries, up to 1000; 0 shows all. Default: 100 in a terminal, otherwise all."`
	After string `placeholder:"ID" help:"Continue after this entry, which the previous page names."`
}

// listFlags are the flags of a list that is ordered by ID.
type listFlags struct {
	Search string `placeholder:"PREFIX" help:"List only the IDs that begin with this text."`
	pageFlags
}

// query returns the parameters for the page, with the filters that are not empty. filters alternates names and values.
func (f pageFlags) query(env terminal.Env, asJSON bool, filters ...string) (url.Values, error) {
	limit := 0
	if f.Limit != nil {
		limit = *f.Limit
	} else if !asJSON && terminal.IsTerminal(env.Stdout) {
		limit = terminalPage
	}
	if limit < 0 || limit > paging.MaxLimit {
		return nil, terminal.UsageError(fmt.Errorf("--limit: %d is out of range; it must be from 1 to %d, or 0 for all", limit, paging.MaxLimit))
	}
	query := url.Values{}
	if limit > 0 {
		query.Set("limit", strconv.Itoa(limit))
	}
	for filters = append(filters, "after", f.After); len(filters) > 0; filters = filters[2:] {
		if filters[1] != "" {
			query.Set(filters[0], filters[1])
		}
	}
	return query, nil
}

// noteNextPage writes to standard error, so that the list itself stays machine-readable.
func noteNextPage(env terminal.Env, next string) {
	if next != "" {
		fmt.Fprintf(env.Stderr, "innkeeper: there are more; for the next page, add --after %s\n", terminal.Printable(next))
	}
}

// list reads a page of a list of the control API, and passes it to draw.
func (f controlFlags) list(env terminal.Env, page listFlags, filters []string, draw func(body []byte) error, path ...string) error {
	query, err := page.query(env, f.JSON, append(filters, "search", page.Search)...)
	if err != nil {
		return err
	}
	base, err := f.Open(env)
	if err != nil {
		return err
	}
	if err := f.CheckToken(env); err != nil {
		return err
	}
	ctx, cancel := env.UntilSignal()
	defer cancel()
	body, next, err := base.ControlList(ctx, query, path...)
	if err != nil {
		return err
	}
	defer noteNextPage(env, next)
	return draw(body)
}

// listTable is list for a table with fixed columns.
func (f controlFlags) listTable(env terminal.Env, page listFlags, filters []string, columns []column, path ...string) error {
	return f.list(env, page, filters, func(body []byte) error { return f.table(env, body, columns) }, path...)
}
