package doctor

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"innkeeper/actor/std/sleep"
)

const (
	maxAttempts = 8
	retryPause  = 250 * time.Millisecond // the bound of the random pause grows by this much, to a total below stepTimeout
)

// retrying repeats requests that a proxy refuses because of a dead node or a rate limit. Each check then measures its own subject,
// and the refusals are reported once.
type retrying struct {
	next http.RoundTripper

	mu      sync.Mutex
	refused map[int]int // by the first status, the requests that reached a node in a later attempt
}

func (t *retrying) RoundTrip(r *http.Request) (*http.Response, error) {
	firstStatus := 0
	for attempt := 1; ; attempt++ {
		res, err := t.next.RoundTrip(r)
		if outOfTime := err != nil && r.Context().Err() != nil; outOfTime && attempt > 1 {
			return nil, statusError(firstStatus, nil) // the refusals have used up the time
		}
		if err != nil {
			return nil, err
		}
		reachedNode := fromNode(res) || res.StatusCode == http.StatusSwitchingProtocols
		if reachedNode && attempt > 1 {
			t.count(firstStatus)
		}
		// Caddy refuses a large body with 502, and each time counts that as a failure of the node, which affects real clients.
		mayBeTooLarge := res.StatusCode == http.StatusBadGateway && r.ContentLength >= largeBody
		retryable := !reachedNode && statusRemedy(res.StatusCode) != "" && !mayBeTooLarge
		if !retryable || attempt == maxAttempts {
			return res, nil
		}
		if attempt == 1 {
			firstStatus = res.StatusCode
		}
		res.Body.Close()
		sleep.For(r.Context(), rand.N(time.Duration(attempt)*retryPause))
		r = r.Clone(r.Context())
		if r.GetBody != nil {
			r.Body, _ = r.GetBody() // cannot fail for a string
		}
	}
}

func (t *retrying) count(status int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.refused == nil {
		t.refused = map[int]int{}
	}
	t.refused[status]++
}

// results must be called after all requests. A rate limit is only a warning, because this command sends more requests than one client.
func (t *retrying) results() (results []result) {
	for _, status := range slices.Sorted(maps.Keys(t.refused)) {
		r := failure(statusError(status, nil), "").of("availability")
		r.Detail = fmt.Sprintf("the proxy refused %d of the requests at first, with %s", t.refused[status], r.Detail)
		mayBeRateLimit := status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable
		if mayBeRateLimit {
			r = r.tolerated()
		}
		results = append(results, r)
	}
	return results
}
