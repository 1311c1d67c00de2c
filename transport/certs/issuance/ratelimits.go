package issuance

import (
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/transport/web/httpclient"
)

// retryAfterMax caps the pause that a CA can ask for. The longest rate limit of Let's Encrypt lasts a week.
const retryAfterMax = 7 * 24 * time.Hour

// rateLimits is the HTTP transport of one order. It records the Retry-After header of failed requests, which the ACME library
// does not report, and sends no further request before that time.
type rateLimits struct {
	next      http.RoundTripper
	connected atomic.Bool // set once a connection to the CA was opened

	mu    sync.Mutex
	until time.Time
}

func (l *rateLimits) RoundTrip(r *http.Request) (*http.Response, error) {
	if wait := l.remaining(); wait > 0 {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, fmt.Errorf("the CA asked to retry after %v", wait.Round(time.Second))
	}
	resp, err := l.next.RoundTrip(r)
	if err == nil && (resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode >= http.StatusInternalServerError) {
		now := time.Now()
		l.mu.Lock()
		l.until = now.Add(min(httpclient.RetryAfter(resp.Header, now), retryAfterMax))
		l.mu.Unlock()
	}
	return resp, err
}

// remaining returns how long the CA still wants no requests.
func (l *rateLimits) remaining() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(time.Until(l.until), 0)
}
