package exchange

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"innkeeper/transport/errcode"
	"innkeeper/transport/limits/inflight"
)

type testGrant struct{ ended bool }

func (g *testGrant) Check() *errcode.Error {
	if g.ended {
		return errcode.New(errcode.KeyRevoked)
	}
	return nil
}

func serve(pool *inflight.Pool, body string, next http.HandlerFunc) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	fail := func(w http.ResponseWriter, _ *http.Request, e *errcode.Error) { http.Error(w, e.Message, e.StatusCode) }
	Handler{Next: next, Fail: fail, Pool: pool}.ServeHTTP(w, httptest.NewRequest("POST", "/", strings.NewReader(body)))
	return w
}

func TestResponsesAreReplaced(t *testing.T) {
	valid := func(ctx context.Context) { Bind(ctx, &testGrant{}) }
	ended := func(ctx context.Context) { Bind(ctx, &testGrant{true}) }
	type steps = []func(context.Context)
	for _, test := range []struct {
		name               string
		steps              steps
		status, size, want int
	}{
		{"a valid grant", steps{valid}, 201, 200_000, 201},
		{"no grant", nil, 200, 1, 500},
		{"no grant and a refusal", nil, 404, 1, 404},
		{"no grant and no body", nil, 204, 0, 204},
		{"an exempt route", steps{Exempt}, 200, 1, 200},
		{"an ended grant", steps{ended}, 200, 1, 401},
		{"an ended grant and an error", steps{ended}, 409, 1, 401},
		{"an ended grant and no body", steps{ended}, 200, 0, 401},
		{"an ended grant after a change", steps{ended, Acknowledge}, 201, 1, 201},
		{"no memory", steps{valid}, 200, 1 << 20, 503},
		{"no memory after a change", steps{valid, Acknowledge}, 201, 1 << 20, 201},
	} {
		pool := &inflight.Pool{}
		pool.Resize(1 << 20)
		content := strings.Repeat("#", test.size)
		w := serve(pool, "", func(w http.ResponseWriter, r *http.Request) {
			for _, step := range test.steps {
				step(r.Context())
			}
			w.Header().Set("Link", "secret")
			w.WriteHeader(test.status)
			io.WriteString(w, content)
		})
		replaced := test.want != test.status
		if w.Code != test.want || replaced != (w.Header().Get("Link") == "") || replaced != (w.Body.String() != content) || replaced && strings.Contains(w.Body.String(), "#") {
			t.Errorf("%s: status %d, want %d; header %v, body %.80q", test.name, w.Code, test.want, w.Header(), w.Body)
		}
		if pool.Used() != 0 {
			t.Errorf("%s: %d bytes remain charged", test.name, pool.Used())
		}
	}
}

func TestBodyIsCheckedAndCharged(t *testing.T) {
	pool := &inflight.Pool{}
	pool.Resize(1 << 20)
	for want, test := range map[int]struct {
		grant testGrant
		size  int
	}{200: {size: 200_000}, 401: {testGrant{true}, 1}, 503: {size: 1 << 20}} {
		w := serve(pool, strings.Repeat("x", test.size), func(w http.ResponseWriter, r *http.Request) {
			Bind(r.Context(), &test.grant)
			Acknowledge(r.Context())
			if _, err := io.ReadAll(r.Body); err != nil {
				http.Error(w, "malformed", http.StatusBadRequest)
			}
		})
		if w.Code != want {
			t.Errorf("status %d, want %d", w.Code, want)
		}
	}
}

func TestOneRequestMayExceedAPoolThatAdmitsOne(t *testing.T) {
	pool := &inflight.Pool{AdmitsOne: true}
	pool.Resize(1 << 20)
	large := func(w http.ResponseWriter, r *http.Request) {
		Bind(r.Context(), &testGrant{})
		w.Write(make([]byte, 1<<20))
	}
	first := serve(pool, "", func(w http.ResponseWriter, r *http.Request) {
		large(w, r)
		if second := serve(pool, "", large); second.Code != http.StatusServiceUnavailable {
			t.Errorf("the second request has the status %d", second.Code)
		}
	})
	if first.Code != http.StatusOK {
		t.Errorf("the first request has the status %d", first.Code)
	}
}

func TestStreamsEndAndDownloadsAreAborted(t *testing.T) {
	for contentType, want := range map[string]any{"text/event-stream": nil, "application/octet-stream": http.ErrAbortHandler} {
		func() {
			defer func() {
				if got := recover(); got != want {
					t.Errorf("%s: the handler ends with %v, want %v", contentType, got, want)
				}
			}()
			w := serve(nil, "", func(w http.ResponseWriter, r *http.Request) {
				g := &testGrant{}
				Bind(r.Context(), g)
				w.Header().Set("Content-Type", contentType)
				io.WriteString(w, "early")
				g.ended = true
				io.WriteString(w, "late")
			})
			if w.Body.String() != "early" {
				t.Errorf("%s: the body is %q", contentType, w.Body)
			}
		}()
	}
}
