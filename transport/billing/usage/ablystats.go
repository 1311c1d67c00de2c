package usage

import (
	"net/url"
	"strconv"

	"innkeeper/transport/billing/meter"
	"innkeeper/transport/errcode"
)

// AblyStats answers Ably's GET /stats from a function such as Statistics.Find.
type AblyStats func(meter.Query) (entries []meter.Entry, more bool, err error)

// Page implements rest.Config.Stats.
func (find AblyStats) Page(app string, query url.Values, version int, nowMs int64, link func(rel string, q url.Values)) (any, error) {
	q := meter.Query{Series: meter.AppSeries(app), Limit: 100, ToMs: nowMs}
	if bad := q.Read(query); bad != nil {
		return nil, errcode.Errorf(errcode.BadParamValue, "%v", bad)
	}
	begin, err := statsBegin(q, query.Get("begin"))
	if err != nil {
		return nil, err
	}
	entries, more, err := find(q)
	if err != nil {
		return nil, err
	}
	first := q
	*beginning(&first) = begin
	link("first", statsLink(first, begin))
	link("current", statsLink(q, begin))
	if more {
		// The next page begins behind the last entry of this one.
		last := entries[len(entries)-1]
		if q.Forwards {
			q.FromMs = q.Unit.End(last.StartMs)
		} else {
			q.ToMs = last.StartMs - 1
		}
		link("next", statsLink(q, begin))
	}
	page := make([]any, len(entries))
	for i := range entries {
		if version < 3 {
			page[i] = new(entries[i].Nested())
		} else {
			page[i] = new(entries[i].Flat(app))
		}
	}
	return page, nil
}

// beginning is the bound at which a page begins.
func beginning(q *meter.Query) *int64 {
	if q.Forwards {
		return &q.FromMs
	}
	return &q.ToMs
}

// statsBegin is where the first page began. The link to each next page narrows start or end to what follows, and carries the
// original bound in a parameter of its own: nodes that do not know it give the right page all the same.
func statsBegin(q meter.Query, param string) (int64, error) {
	at := *beginning(&q)
	if param == "" {
		return at, nil
	}
	least, most := at, int64(1<<53)
	if q.Forwards {
		least, most = 0, at
	}
	begin, err := strconv.ParseInt(param, 10, 64)
	if err != nil || begin < least || begin > most {
		return 0, errcode.Errorf(errcode.BadParamValue, "begin must be a number from %d to %d, got %.40q", least, most, param)
	}
	return begin, nil
}

// statsLink is a question as links carry it: whole, and with bounds that stay as they are while time passes.
func statsLink(q meter.Query, begin int64) url.Values {
	v := url.Values{
		"unit": {q.Unit.String()}, "limit": {strconv.Itoa(q.Limit)}, "direction": {"backwards"},
		"start": {strconv.FormatInt(q.FromMs, 10)}, "end": {strconv.FormatInt(q.ToMs, 10)},
	}
	if q.Forwards {
		v.Set("direction", "forwards")
	}
	if begin != *beginning(&q) {
		v.Set("begin", strconv.FormatInt(begin, 10))
	}
	return v
}
