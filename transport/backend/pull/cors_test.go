package pull

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestPagesOfOtherOrigins asks as browsers do: before the request whether it may be sent, then for something to read.
func TestPagesOfOtherOrigins(t *testing.T) {
	const page = "https://page.example"
	s := newFakeSource()
	s.toggle("demo", "chat:a")
	h := handler(s)
	for path, serve := range map[string]http.HandlerFunc{"/events": h.Events, "/occupied": h.Occupied} {
		ask := func(method, url string) *httptest.ResponseRecorder {
			r, w := httptest.NewRequest(method, url, nil), httptest.NewRecorder()
			r.Header.Set("Origin", page)
			r.Header.Set("App", "demo")
			serve(w, r)
			if got := w.Header().Get("Access-Control-Allow-Origin"); got != page {
				t.Errorf("%s %s: allowed origin %q", method, url, got)
			}
			return w
		}
		w := ask("OPTIONS", path)
		if w.Code != 204 || !strings.Contains(w.Header().Get("Access-Control-Allow-Headers"), "last-event-id") {
			t.Errorf("OPTIONS %s: %d %v", path, w.Code, w.Header())
		}
		for url, status := range map[string]int{path: 200, path + "?limit=x": 400} {
			if w := ask("GET", url); w.Code != status {
				t.Errorf("GET %s: %d, want %d", url, w.Code, status)
			}
		}
	}
}
