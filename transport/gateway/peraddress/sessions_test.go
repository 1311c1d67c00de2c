package peraddress

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"innkeeper/transport/control"
)

// cookieOf returns the session cookie that a node with a token would issue.
func cookieOf(token string) *http.Cookie {
	r, w := httptest.NewRequest(http.MethodPost, control.SessionPath, nil), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+token)
	(&control.Access{Tokens: []string{token}}).Session(w, r)
	return w.Result().Cookies()[0]
}

func TestGuessesInSessionCookiesAreLimited(t *testing.T) {
	const short, used, long = "short-token", "used-token", "7ad3773142a6692b25b8"
	for _, perRequest := range []int{1, GuessBurst} {
		synctest.Test(t, func(t *testing.T) {
			access := &control.Access{Tokens: []string{short, used, long}}
			l := NewLimiter(Config{Trusted: func(string) bool { return false }, Logger: slog.New(slog.DiscardHandler)})
			h := l.Operators(access, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, err := access.Check(r)
				if err != nil {
					w.WriteHeader(http.StatusUnauthorized)
				}
				if r.Header.Get("Authorization") != "" && len(r.Cookies()) > 0 {
					t.Error("a cookie beyond the limit has reached the handler")
				}
			}))
			expect := func(what string, want int, token string, cookies ...*http.Cookie) {
				r, w := httptest.NewRequest(http.MethodGet, "/cluster", nil), httptest.NewRecorder()
				if token != "" {
					r.Header.Set("Authorization", "Bearer "+token)
				}
				for _, cookie := range cookies {
					r.AddCookie(cookie)
				}
				h.ServeHTTP(w, r)
				if w.Code != want {
					t.Errorf("%d per request, %s: status %d, want %d", perRequest, what, w.Code, want)
				}
			}
			expect("a token", 200, used)
			for i := 0; i < GuessBurst; i += perRequest {
				var guesses []*http.Cookie
				for j := range perRequest {
					guesses = append(guesses, cookieOf(fmt.Sprint("guess", i+j)))
				}
				expect("a guess", 401, "", guesses...)
			}
			expect("one more guess", 401, "", cookieOf("another"))
			expect("a lucky guess", 401, "", cookieOf(short))
			expect("a guess in the header", 429, short)
			expect("a repeated cookie", 401, "", cookieOf("guess0"))
			expect("a session of a token that was accepted before", 200, "", cookieOf(used))
			expect("a session of a long token", 200, "", cookieOf(long))
			expect("a long token with an outdated cookie", 200, long, cookieOf("outdated"))
		})
	}
}

func TestOutdatedCookieDoesNotLockOutItsBrowser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const token = "short-token"
		access := &control.Access{Tokens: []string{token}}
		l := NewLimiter(Config{Trusted: func(string) bool { return false }, Logger: slog.New(slog.DiscardHandler)})
		h := l.Operators(access, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if len(r.CookiesNamed("other")) != 1 { // single sign-on has a cookie of its own
				w.WriteHeader(http.StatusBadRequest)
			}
		}))
		get := func(cookie *http.Cookie) int {
			r, w := httptest.NewRequest(http.MethodGet, "/dashboard/", nil), httptest.NewRecorder()
			r.AddCookie(cookie)
			r.AddCookie(&http.Cookie{Name: "other", Value: "1"})
			h.ServeHTTP(w, r)
			return w.Code
		}
		outdated := cookieOf("removed-token")
		for range 2 * GuessBurst {
			get(outdated)
		}
		if n := l.Stats()["sign_ins"]; n > 0 {
			t.Errorf("polling with one outdated cookie has exceeded the limit %d times", n)
		}
		for i := range GuessBurst {
			get(cookieOf(fmt.Sprint("guess", i)))
		}
		if status := get(cookieOf("another-removed-token")); status != http.StatusOK {
			t.Errorf("the sign-in page has the status %d while others at the address are throttled", status)
		}
	})
}
