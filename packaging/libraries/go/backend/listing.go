package backend

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
)

// page is a response of GET /occupied.
type page struct {
	AsOf     uint64 `json:"as_of"`
	Cluster  string `json:"cluster"`
	Timeline string `json:"timeline"`
	Ended    []struct {
		ID   string `json:"id"`
		Last uint64 `json:"last"`
	} `json:"ended_timelines"`
	Next     string      `json:"next"`
	Channels []occupancy `json:"channels"`
}

// refusedKeyError means that the key or its app has lost access. The app's rules continue, and deliver its last vacated events.
type refusedKeyError struct{ cause error }

func (e *refusedKeyError) Error() string { return "the cluster refuses the key: " + e.cause.Error() }

// markRefusal distinguishes a refused listing from the same error of a handler.
func markRefusal(err error) error {
	if e, ok := errors.AsType[*Error](err); ok && (e.StatusCode == http.StatusUnauthorized || e.StatusCode == http.StatusForbidden) {
		return &refusedKeyError{err}
	}
	return err
}

// lister reads GET /occupied. It is not safe for concurrent use.
type lister struct {
	client *client
	urls   []string
	node   int // index in urls
}

// readAll joins all pages. They describe one position, even if different nodes serve them.
func (l *lister) readAll(ctx context.Context, query url.Values) (page, error) {
	query.Set("limit", strconv.Itoa(pageSize))
	all, err := l.readPageFromAny(ctx, query)
	for err == nil && all.Next != "" {
		query.Set("cursor", all.Next)
		setOrigin(query, all.Cluster, all.Timeline)
		var p page
		p, err = l.readPageFromAny(ctx, query)
		all.Channels, all.Next = append(all.Channels, p.Channels...), p.Next
	}
	return all, err
}

// setOrigin makes a node refuse a position that its log does not include. A saved set can lack these values.
func setOrigin(query url.Values, cluster, timeline string) {
	if cluster != "" {
		query.Set("cluster", cluster)
	}
	if timeline != "" {
		query.Set("timeline", timeline)
	}
}

// readPageFromAny tries each node once, so that the failure of one does not restart a long listing.
func (l *lister) readPageFromAny(ctx context.Context, query url.Values) (p page, err error) {
	for range l.urls {
		p, err = l.readPage(ctx, query)
		if refusal, ok := errors.AsType[*Error](err); err == nil || ctx.Err() != nil || ok && refusal.permanent() {
			break
		}
		l.node = (l.node + 1) % len(l.urls)
	}
	return p, err
}

func (l *lister) readPage(ctx context.Context, query url.Values) (p page, err error) {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	err = l.client.call(ctx, http.MethodGet, l.urls[l.node]+"/occupied?"+query.Encode(), nil, &p)
	if err == nil && p.Channels == nil {
		err = errUnexpected(l.urls[l.node], http.StatusOK)
	}
	return p, err
}
