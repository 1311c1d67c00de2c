package dashboard

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
)

// TestRedirectBehindAPrefix resolves each Location as a browser does, against the URL that it asked the proxy for.
func TestRedirectBehindAPrefix(t *testing.T) {
	for _, c := range []struct{ browser, path, prefix, want string }{
		{"http://ops/", "/", "", "http://ops/dashboard/"},
		{"http://ops/dashboard", "/dashboard", "", "http://ops/dashboard/"},
		{"http://ops/ops/innkeeper/", "/", "", "http://ops/ops/innkeeper/dashboard/"},
		{"http://ops/ops/innkeeper/dashboard", "/dashboard", "", "http://ops/ops/innkeeper/dashboard/"},
		{"http://ops/ops/innkeeper/a/b", "/a/b", "", "http://ops/ops/innkeeper/dashboard/"},
		{"http://ops/ops/innkeeper", "/", "/ops/innkeeper", "http://ops/ops/innkeeper/dashboard/"},
		{"http://ops/ops/innkeeper/", "/", "/ops/innkeeper/", "http://ops/ops/innkeeper/dashboard/"},
		// What is no path on the same host is disregarded.
		{"http://ops/", "/", "//elsewhere", "http://ops/dashboard/"},
		{"http://ops/", "/", `/\elsewhere`, "http://ops/dashboard/"},
		{"http://ops/", "/", "/\t/elsewhere", "http://ops/dashboard/"},
		{"http://ops/", "/", "http://elsewhere", "http://ops/dashboard/"},
		{"http://ops/", "/", "/a?b", "http://ops/dashboard/"},
	} {
		r := httptest.NewRequest(http.MethodGet, c.path, nil)
		r.Header.Set("X-Forwarded-Prefix", c.prefix)
		w := httptest.NewRecorder()
		Redirect(w, r, "/dashboard/")
		at, _ := url.Parse(c.browser)
		to, err := at.Parse(w.Header().Get("Location"))
		if w.Code != http.StatusFound || err != nil || to.String() != c.want {
			t.Errorf("%s with the prefix %q: %d to %v (%v), want %s", c.browser, c.prefix, w.Code, to, err, c.want)
		}
	}
}
