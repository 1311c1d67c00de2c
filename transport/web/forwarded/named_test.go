package forwarded

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestFromHeader(t *testing.T) {
	trusted, err := ParseTrusted(PrivateRanges)
	if err != nil {
		t.Fatal(err)
	}
	const proxy, stranger = "172.16.0.2:1", "203.0.113.9:1"
	for _, c := range []struct {
		about, peer, named, forged, want string
	}{
		{"the named header counts", proxy, "198.51.100.1", "192.0.2.1", "198.51.100.1"},
		{"other headers do not replace it", proxy, "", "192.0.2.1", proxy},
		{"it is malformed", proxy, "nobody", "", proxy},
		{"the proxy has appended to it", proxy, "192.0.2.1, 198.51.100.1", "", "198.51.100.1"},
		{"a public peer sends it", stranger, "198.51.100.1", "192.0.2.1", stranger},
		{"a proxy names a local client", proxy, "127.0.0.1:5", "", "127.0.0.1:5"},
	} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.RemoteAddr = c.peer
		r.Header.Set("Fly-Client-IP", c.named)
		r.Header.Set("X-Forwarded-For", c.forged)
		var seen *http.Request
		record := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { seen = r })
		trusted.FromHeader("fly-client-ip", trusted.Handler(record)).ServeHTTP(httptest.NewRecorder(), r)
		if seen.RemoteAddr != c.want {
			t.Errorf("%s: the client is %s", c.about, seen.RemoteAddr)
		}
		if seen.Header.Get("X-Forwarded-For") == "" { // the admin listener would take it for a local request
			t.Errorf("%s: no sign of the proxy is left", c.about)
		}
		if ignored := trusted.Ignored(r); (ignored != "") != (c.peer == stranger) {
			t.Errorf("%s: ignored %q", c.about, ignored)
		}
	}
}
