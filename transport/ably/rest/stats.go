package rest

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/actor/std/activeset"
	"innkeeper/transport/auth"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/errcode"
	"innkeeper/transport/limits"
)

// requestCounters are those of one app.
type requestCounters struct {
	app      string
	counts   [2][3]atomic.Uint64 // by kind (others, tokens) and end (succeeded, failed, refused because of a limit)
	activity activeset.Member
}

// Requests reads the counters of the apps that have made a request within activeset.Linger. Call it periodically.
func (h *Handler) Requests() map[string]meter.RequestCounts {
	apps := map[string]meter.RequestCounts{}
	for app, n := range h.byApp.active.All {
		o, t := &n.counts[0], &n.counts[1]
		apps[app] = meter.RequestCounts{
			Tokens: t[0].Load(), TokensFailed: t[1].Load(), TokensRefused: t[2].Load(),
			Others: o[0].Load(), OthersFailed: o[1].Load(), OthersRefused: o[2].Load(),
		}
	}
	h.byApp.active.Expire(time.Now(), nil)
	return apps
}

type requestsByApp struct {
	all    sync.Map // app → *requestCounters
	active activeset.Set[*requestCounters]
}

// identify says who sends the request, and so for whom it is counted.
func (c *call) identify(r *http.Request, query url.Values) (auth.Identity, *errcode.Error) {
	id, err := c.Handler.identify(r, query)
	if err == nil {
		c.bind(r, &c.grant, id)
	}
	if err == nil && c.app == "" {
		c.app = id.App
		err = c.spend()
	}
	return id, err
}

// countToken counts the request as one for a token. Keys that do not exist have nobody to count for. What the app may ask for
// per second is spent later, by requests that prove to have the key: its name is no secret.
func (c *call) countToken(keyName string) {
	c.forToken = true
	app, id, _ := strings.Cut(keyName, ".")
	if _, ok := c.cfg.Keys.Lookup(app, id); ok {
		c.app = app
	}
}

// spend takes the request off what its app and account may ask for per second.
func (c *call) spend() *errcode.Error {
	r := c.cfg.Limiters.Of(c.app).Spend(limits.APIRequestRate, 1)
	if r == nil {
		return nil
	}
	c.over = true
	return r.Info()
}

// served counts a request that has its answer.
func (c *call) served(err *errcode.Error) {
	if c.app == "" {
		return
	}
	c.count(c.app, c.forToken, err != nil, c.over)
	if c.cfg.Observe != nil {
		c.cfg.Observe(c.r, c.app, err)
	}
}

// CountRequest adds a request to the HTTP API of another dialect to the app's statistics. limited means that apiRequestRate refused it.
func (h *Handler) CountRequest(app string, failed, limited bool) {
	h.count(app, false, failed, limited)
}

func (h *Handler) count(app string, forToken, failed, limited bool) {
	v, ok := h.byApp.all.Load(app)
	if !ok {
		app = strings.Clone(app)
		v, _ = h.byApp.all.LoadOrStore(app, &requestCounters{app: app})
	}
	kind, end := 0, 0
	if forToken {
		kind = 1
	}
	if limited {
		end = 2
	} else if failed {
		end = 1
	}
	n := v.(*requestCounters)
	n.counts[kind][end].Add(1)
	h.byApp.active.Use(n.app, n, &n.activity)
}

// stats serves GET /stats: what the app had open and did, per minute or a longer unit.
func (c *call) stats() *errcode.Error {
	id, err := c.identify(c.r, c.query)
	if err != nil {
		return err
	}
	if !id.Capability.AllowsEverywhere(auth.Stats) {
		return auth.Denied(auth.Stats, "*")
	}
	if late := c.cfg.Standing().Current(); late != nil {
		return late
	}
	q, err := c.readStatsQuery()
	if err != nil {
		return err
	}
	begin, err := c.statsBegin(&q)
	if err != nil {
		return err
	}
	q.Series = meter.AppSeries(id.App)
	entries, more, failure := c.cfg.Stats.Find(q)
	if failure != nil {
		return c.backendError("read stats", failure)
	}
	first := q
	*beginning(&first) = begin
	c.link("first", "stats", statsLink(first, begin))
	c.link("current", "stats", statsLink(q, begin))
	if more {
		// The next page begins behind the last entry of this one.
		last := entries[len(entries)-1]
		if q.Forwards {
			q.FromMs = q.Unit.End(last.StartMs)
		} else {
			q.ToMs = last.StartMs - 1
		}
		c.link("next", "stats", statsLink(q, begin))
	}
	if c.version < 3 {
		list := make([]meter.Nested, len(entries))
		for i := range entries {
			list[i] = entries[i].Nested()
		}
		return c.replyDocument(http.StatusOK, list)
	}
	list := make([]meter.Flat, len(entries))
	for i := range entries {
		list[i] = entries[i].Flat(id.App)
	}
	return c.replyDocument(http.StatusOK, list)
}

func (c *call) readStatsQuery() (q meter.Query, err *errcode.Error) {
	q = meter.Query{Limit: limitDefault, ToMs: c.cfg.Keys.Clock.Now().UnixMilli()}
	if bad := q.Read(c.query); bad != nil {
		return q, errcode.Errorf(errcode.BadParamValue, "%v", bad)
	}
	return q, nil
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
func (c *call) statsBegin(q *meter.Query) (int64, *errcode.Error) {
	at := *beginning(q)
	if c.query.Get("begin") == "" {
		return at, nil
	}
	least, most := at, int64(1<<53)
	if q.Forwards {
		least, most = 0, at
	}
	begin, err := c.number("begin", 0, int(least), int(most))
	return int64(begin), err
}

// statsLink is a question as links carry it: whole, and with bounds that stay as they are while time goes on.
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

// Fixtures keeps made up intervals of a minute in place of what was measured, on this node when it returns. Errors are as
// those of a Backend.
type Fixtures interface {
	AddStats(ctx context.Context, app string, minutes []meter.Entry) error
}

// addStats serves POST /stats: intervals that the test of a client wants to read back.
func (c *call) addStats() *errcode.Error {
	id, err := c.identify(c.r, c.query)
	switch {
	case err != nil:
		return err
	case id.Token != nil:
		return errcode.Errorf(errcode.BasicOnly, "creating test statistics requires an API key, not a token")
	case !id.Capability.AllowsEverywhere(auth.Stats):
		return auth.Denied(auth.Stats, "*")
	}
	text, err := c.document()
	if err != nil {
		return err
	}
	minutes, bad := meter.ParseFixtures(text)
	if bad != nil {
		return errcode.Errorf(errcode.BadBody, "%v", bad)
	}
	if failure := c.cfg.Fixtures.AddStats(c.r.Context(), id.App, minutes); failure != nil {
		return c.backendError("keep stats", failure)
	}
	return c.replyDocument(http.StatusCreated, []struct{}{})
}
