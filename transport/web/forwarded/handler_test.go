package forwarded

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestHeadersShowTheClientOnly(t *testing.T) {
	for _, c := range []struct{ remote, plain, standard, want string }{
		{"10.0.0.7:4000", "198.51.100.1, 203.0.113.5", "", "203.0.113.5"},
		{"10.0.0.7:4000", "", `for="[2001:db8::5]:4711"`, "2001:db8::5"},
		{"203.0.113.5:999", "198.51.100.1", "for=198.51.100.1", "203.0.113.5"},
		{"203.0.113.5:999", "", "", "203.0.113.5"},
	} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.RemoteAddr = c.remote
		for key, value := range map[string]string{"X-Forwarded-For": c.plain, "Forwarded": c.standard} {
			if value != "" {
				r.Header.Set(key, value)
			}
		}
		sent := r.Header.Clone()
		var seen http.Header
		trusted := trust(t, "10.0.0.0/8")
		trusted.Handler(trusted.Headers(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { seen = r.Header }))).
			ServeHTTP(httptest.NewRecorder(), r)
		if got := seen.Values("X-Forwarded-For"); len(got) != 1 || got[0] != c.want || seen.Get("Forwarded") != "" {
			t.Errorf("%+v: %v", c, seen)
		}
		if len(r.Header) != len(sent) || r.Header.Get("X-Forwarded-For") != c.plain {
			t.Errorf("%+v: the server's own request was changed to %v", c, r.Header)
		}
	}
}
