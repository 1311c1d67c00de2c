package cors

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestServe(t *testing.T) {
	for _, test := range []struct {
		method, origin string
		served         bool
	}{
		{"GET", "", false},
		{"GET", "https://page.example", false},
		{"POST", "null", false},
		{"OPTIONS", "https://page.example", true},
		{"OPTIONS", "", true},
	} {
		r, w := httptest.NewRequest(test.method, "/events", nil), httptest.NewRecorder()
		if test.origin != "" {
			r.Header.Set("Origin", test.origin)
		}
		served, h := Serve(w, r), w.Header()
		if served != test.served || served && w.Code != 204 {
			t.Errorf("%s from %q: served %v with status %d", test.method, test.origin, served, w.Code)
		}
		if got := h.Get("Access-Control-Allow-Origin"); got != test.origin {
			t.Errorf("%s from %q: allowed origin %q", test.method, test.origin, got)
		}
		if h.Get("Vary") != "Origin" || (h.Get("Access-Control-Expose-Headers") != "") != (test.origin != "") {
			t.Errorf("%s from %q: headers %v", test.method, test.origin, h)
		}
		for _, name := range []string{"authorization", "last-event-id", "x-ably-name", "traceparent", "tracestate", "baggage"} {
			if strings.Contains(h.Get("Access-Control-Allow-Headers"), name) != test.served {
				t.Errorf("%s from %q: header %s allowed: %v", test.method, test.origin, name, !test.served)
			}
		}
	}
}
