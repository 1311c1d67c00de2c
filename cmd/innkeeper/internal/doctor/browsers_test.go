package doctor

import (
	"net/http"
	"net/url"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// The other checks have used up the proxy's burst. Requests that compete for what remains would use up their attempts.
func TestRateLimitIsNoCORSFault(t *testing.T) {
	for range 100 {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			var next time.Time
			limited := roundTripper(func(r *http.Request) (*http.Response, error) {
				mu.Lock()
				defer mu.Unlock()
				if time.Now().Before(next) {
					return &http.Response{StatusCode: http.StatusServiceUnavailable, Body: http.NoBody}, nil
				}
				next = time.Now().Add(200 * time.Millisecond)
				return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody, Header: http.Header{
					"Access-Control-Allow-Origin": r.Header["Origin"], "Access-Control-Allow-Credentials": {"true"},
					"Access-Control-Allow-Headers": r.Header["Access-Control-Request-Headers"], allowMethods: r.Header["Access-Control-Request-Method"],
					"Access-Control-Expose-Headers": {"x-ably-errorcode"},
				}}, nil
			})
			d := deployment{anonymous: &http.Client{Transport: &retrying{next: limited}}}
			d.base.URL = &url.URL{Scheme: "http", Host: "127.0.0.1"}
			d.served.clients = map[string]route{ably: {res: &http.Response{Header: http.Header{"X-Ably-Serverid": {"n1"}}}}}
			r := d.cors(t.Context())
			wantIn(t, r.Detail, "browsers allow 9 kinds")
		})
	}
}
