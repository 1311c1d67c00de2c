package peraddress

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/control"
	"innkeeper/transport/errcode"
)

// TestRatesOfClients: each address may save up ten seconds, for connections and for requests alone. Load balancers that ask for the node's
// health, and proxies that do not say for whom they speak, are never refused.
func TestRatesOfClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		perSecond := 0
		l := NewLimiter(Config{
			Trusted: func(remote string) bool { return strings.HasPrefix(remote, "10.") }, Health: "/health",
			PerSecond: func() (connections, requests int) { return perSecond, perSecond },
			Connects:  func(r *http.Request) bool { return r.URL.Path == "/connect" },
			Wrong:     func(string) bool { return true }, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		refused := 0
		h := l.Clients(http.NotFoundHandler(), func(w http.ResponseWriter, _ *http.Request, e *errcode.Error) { refused = e.Code })
		get := func(remote, path string) (code int, retry string) {
			r := httptest.NewRequest(http.MethodGet, path, nil)
			r.RemoteAddr = remote
			w := httptest.NewRecorder()
			refused = 0
			h.ServeHTTP(w, r)
			return refused, w.Header().Get("Retry-After")
		}
		for range 100 {
			if code, _ := get("192.0.2.1:5", "/"); code != 0 {
				t.Fatalf("without a limit it gets %d", code)
			}
		}
		perSecond = 2
		for path, want := range map[string]int{"/": errcode.RateRequests, "/connect": errcode.ConnectionRate} {
			for i := range 2 * saved {
				if code, _ := get("192.0.2.1:5", path); code != 0 {
					t.Fatalf("%s: the %dth gets %d", path, i+1, code)
				}
			}
			if code, retry := get("192.0.2.1:6", path); code != want || retry != "1" {
				t.Errorf("%s: one too many gets %d, Retry-After %q; want %d", path, code, retry, want)
			}
			for _, other := range []string{"192.0.2.2:5", "10.0.0.1:5", "pipe"} {
				if code, _ := get(other, path); code != 0 {
					t.Errorf("%s: %s is refused as well", path, other)
				}
			}
		}
		if code, _ := get("192.0.2.1:5", "/health"); code != 0 {
			t.Errorf("a question for the node's health gets %d", code)
		}
		if s := l.Stats(); s["requests"] != 1 || s["connections"] != 1 || strings.Count(log.String(), "address=192.0.2.1") != 1 {
			t.Errorf("counted %v, and logged %s", s, log.String())
		}
		time.Sleep(time.Second / 2)
		if code, _ := get("192.0.2.1:5", "/"); code != 0 {
			t.Errorf("half a second later it gets %d", code)
		}
	})
}

// TestOperatorsBehindAProxy: a client that guesses tokens through a trusted proxy locks out nobody else, even if the proxy does not
// name its clients.
func TestOperatorsBehindAProxy(t *testing.T) {
	const proxy, client = "10.0.0.1:5", "192.0.2.1:5"
	l := NewLimiter(Config{Trusted: func(remote string) bool { return remote == proxy }, Logger: slog.New(slog.DiscardHandler)})
	h := l.Operators(&control.Access{Tokens: []string{"right"}}, http.NotFoundHandler())
	get := func(remote, token string) int {
		r := httptest.NewRequest(http.MethodGet, "/v1/apps", nil)
		r.RemoteAddr = remote
		r.Header.Set("Authorization", "Bearer "+token)
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w.Code
	}
	for remote, want := range map[string]int{proxy: http.StatusNotFound, client: http.StatusTooManyRequests} {
		for i := range GuessBurst {
			get(remote, fmt.Sprint("guess", i))
		}
		if got := get(remote, "right"); got != want {
			t.Errorf("%s: after %d guesses the right token gets %d, want %d", remote, GuessBurst, got, want)
		}
	}
}
