package pull

import (
	"errors"
	"net/http"
	"net/url"

	"innkeeper/cluster/ring"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/errcode"
)

// occupiedAnswer is one page of GET /occupied.
type occupiedAnswer struct {
	AsOf     uint64          `json:"as_of"` // the seq that all pages of the listing are true for
	Channels []occupiedItem  `json:"channels"`
	Next     string          `json:"next,omitempty"` // cursor of the next page; absent on the last
	Cluster  string          `json:"cluster"`
	Timeline string          `json:"timeline"`
	Ended    []endedTimeline `json:"ended_timelines,omitempty"` // only on the first page for a rule
}

type occupiedItem struct {
	Channel string `json:"channel"`
	SinceMs int64  `json:"since_ms"`
	Seq     uint64 `json:"seq"`
}

func (h *Handler) occupied(r *http.Request, app string) (any, error) {
	q := r.URL.Query()
	limit, err := number(q, "limit", 1, limitMost, limitDefault)
	if err != nil {
		return nil, err
	}
	prefix := q.Get("prefix")
	c, resumed, err := h.beginPage(r, listing(app, prefix))
	if err != nil {
		return nil, err
	}
	want, err := h.wanted(url.Values{"rule": {q.Get("rule")}}, app)
	if err != nil {
		return nil, err
	}
	var after *Position
	if resumed {
		after = &c.at
	}
	timelines := h.source.Timelines()
	answer := occupiedAnswer{AsOf: c.asOf, Cluster: h.cluster(), Timeline: timelines.Current(), Channels: []occupiedItem{}}
	if q.Get("rule") != "" && !resumed {
		answer.Ended = endedTimelines(timelines)
	}
	var size pageSize
	candidate := dispatch.Event{App: app, Kind: dispatch.Occupied}
	for left := int(limit); ; { // channels that a rule excludes count too, which bounds the work for one page
		channels, next, err := h.source.OccupiedPage(c.asOf, app, prefix, after, min(left, scanChunk))
		switch {
		case errors.Is(err, ErrCompacted):
			return nil, errcode.Errorf(errcode.StalePage,
				"this listing has expired: the state as of seq %d is no longer retained; "+
					"start again without a cursor", c.asOf)
		case err != nil:
			return nil, err
		}
		left -= len(channels)
		for i, o := range channels {
			candidate.Channel = o.Name
			if !want(&candidate) {
				continue
			}
			answer.Channels = append(answer.Channels, occupiedItem{o.Name, o.SinceMs, o.Seq})
			if size.add(o.Name, ""); size.full() && i < len(channels)-1 {
				next = &Position{Hash: ring.Hash(app, o.Name), Name: o.Name}
				break
			}
		}
		if err := size.charge(r.Context()); err != nil || next == nil {
			return answer, err
		}
		if after = next; size.full() || left == 0 {
			c.at = *next
			answer.Next = c.text()
			return answer, nil
		}
	}
}

// beginPage returns the cursor of the requested page of a listing, once this node can serve it. resumed is false for the first page.
func (h *Handler) beginPage(r *http.Request, listing uint64) (c cursor, resumed bool, err error) {
	q := r.URL.Query()
	if text := q.Get("cursor"); text != "" {
		if c, err = resume(text, listing); err != nil {
			return c, false, err
		}
		return c, true, h.reach(r, c.asOf)
	}
	// Consumers build their tables from this page, so by default it must not be stale.
	if err := h.fresh(r.Context(), q, levelLeader); err != nil {
		return c, false, err
	}
	c.listing = listing
	c.asOf, err = h.newest()
	return c, false, err
}

func notACursor(text string) error {
	return errcode.Errorf(errcode.BadParamValue,
		"parameter cursor is %.100q, which is not a cursor; it must be the \"next\" of the previous page", text)
}

// resume reads a cursor that a page of this listing gave.
func resume(text string, listing uint64) (cursor, error) {
	c, err := parseCursor(text)
	if err != nil {
		return c, notACursor(text)
	}
	if c.listing != listing {
		return c, errcode.Errorf(errcode.BadParamValue,
			"parameter cursor belongs to another listing; keep the prefix and the app the same from page to page")
	}
	return c, nil
}

// newest is the seq of the newest event here.
func (h *Handler) newest() (uint64, error) {
	first, last, _, err := h.source.Events(dispatch.AllApps, 0, 1)
	if err != nil && first > 1 {
		err = nil // the oldest are gone; last is true
	}
	return last, err
}
