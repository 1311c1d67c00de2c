package doctor

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func TestErrorDeterminesRemedy(t *testing.T) {
	const own = "the check's own"
	for status, want := range map[int]string{400: own, 413: own, 429: "rate limit", 502: "nodes are ready", 503: "limit_req", 504: "nodes are ready", 521: "nodes are ready"} {
		wantIn(t, failure(statusError(status, nil), own).remedy(own).Remedy, want)
	}
	wantIn(t, failure(context.DeadlineExceeded, own).Remedy, "overloaded")
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestLargeBodyIsSentOnce(t *testing.T) {
	sent := 0
	refuse := roundTripper(func(*http.Request) (*http.Response, error) {
		sent++
		return &http.Response{StatusCode: http.StatusBadGateway, Body: http.NoBody}, nil
	})
	d := deployment{withKey: &http.Client{Transport: &retrying{next: refuse}}}
	d.base.URL = &url.URL{Scheme: "http", Host: "127.0.0.1"}
	d.served.centrifugoPublish = route{path: "/api/publish", res: &http.Response{Header: http.Header{"X-Ably-Serverid": {"n1"}}}}
	if r := d.largeRequests(t.Context()); sent != 1 || !strings.Contains(r.Remedy, "max_size") {
		t.Errorf("%d requests: %+v", sent, r)
	}
}

func TestTimeoutAfterRefusalKeepsItsCause(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	refuseOnce := roundTripper(func(*http.Request) (*http.Response, error) {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		cancel()
		return &http.Response{StatusCode: http.StatusTooManyRequests, Body: http.NoBody}, nil
	})
	var d deployment
	d.base.URL = &url.URL{Scheme: "http", Host: "127.0.0.1"}
	_, err := d.send(ctx, &http.Client{Transport: &retrying{next: refuseOnce}}, request{target: "/time?padding=long"})
	if r := failure(err, ""); r.Remedy != rateLimitRemedy || strings.Contains(r.Detail, "padding") {
		t.Errorf("%+v", r)
	}
}
