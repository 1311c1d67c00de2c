package control

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const (
	viewerToken   = "a-token-of-a-viewer"
	operatorToken = "a-token-of-an-operator"
	adminToken    = "a-token-of-an-admin"
)

func withRoles(open Anonymous) *Access {
	return &Access{Anonymous: open, Tokens: []string{adminToken},
		Named: []Credential{{"grafana", Viewer, viewerToken}, {"ops", Operator, operatorToken}, {"none", 0, "a-token-without-a-role"}}}
}

var next = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(200) })

// TestRoles asks for one path of each kind with each token and without one, for each value of admin.anonymous.
func TestRoles(t *testing.T) {
	for target, want := range map[string]struct {
		anonymous [3]int // for viewer, metrics and none; with tokens, admin is viewer
		viewer    int
		operator  int
	}{
		"GET /healthz":                                {[3]int{200, 200, 200}, 200, 200},
		"GET /metrics":                                {[3]int{200, 200, 401}, 200, 200},
		"GET /cluster":                                {[3]int{200, 401, 401}, 200, 200},
		"GET /audit":                                  {[3]int{401, 401, 401}, 200, 200},
		"GET /debug/pprof/heap":                       {[3]int{401, 401, 401}, 403, 200},
		"POST /cluster/drain":                         {[3]int{401, 401, 401}, 403, 200},
		"GET /backup":                                 {[3]int{401, 401, 401}, 403, 403},
		"HEAD /backup":                                {[3]int{401, 401, 401}, 403, 403},
		"GET " + Prefix + "/apps":                     {[3]int{401, 401, 401}, 200, 200},
		"GET " + Prefix + "/apps/keys/limits":         {[3]int{401, 401, 401}, 200, 200},
		"GET " + Prefix + "/apps/demo/keys":           {[3]int{401, 401, 401}, 403, 403},
		"GET " + Prefix + "/apps/demo/rules/r":        {[3]int{401, 401, 401}, 403, 403},
		"GET " + Prefix + "/apps/demo/data":           {[3]int{401, 401, 401}, 200, 200},
		"GET " + Prefix + "/apps/demo/export":         {[3]int{401, 401, 401}, 403, 403},
		"DELETE " + Prefix + "/apps/demo":             {[3]int{401, 401, 401}, 403, 403},
		"POST " + Prefix + "/apps/demo/keys/k/revoke": {[3]int{401, 401, 401}, 403, 403},
	} {
		method, path, _ := strings.Cut(target, " ")
		ask := func(open Anonymous, token string) int {
			r := local(method, path, "{}")
			if token != "" {
				r.Header.Set("Authorization", "Bearer "+token)
			}
			return request(t, withRoles(open), r).Code
		}
		for open := range AnonymousNames {
			got := [4]int{ask(Anonymous(open), ""), ask(Anonymous(open), viewerToken), ask(Anonymous(open), operatorToken), ask(Anonymous(open), adminToken)}
			if wanted := [4]int{want.anonymous[open%3], want.viewer, want.operator, 200}; got != wanted {
				t.Errorf("%s, anonymous %s: %v for nobody, viewer, operator and admin; want %v", target, AnonymousNames[open], got, wanted)
			}
		}
		if got := ask(AnonymousNone, "a-token-without-a-role"); got != want.anonymous[AnonymousNone] {
			t.Errorf("%s with a token that has no role: %d", target, got)
		}
	}
}

// TestWithoutTokens: only admin.anonymous: admin admits this machine. Validation keeps it off network addresses.
func TestWithoutTokens(t *testing.T) {
	for _, c := range []struct {
		target string
		remote string
		open   Anonymous
		want   int
	}{
		{"GET /cluster", "10.0.0.5:4000", AnonymousViewer, 200},
		{"GET /backup", "10.0.0.5:4000", AnonymousViewer, 401},
		{"GET /backup", "127.0.0.1:4000", AnonymousViewer, 401},
		{"POST /cluster/drain", "10.0.0.5:4000", AnonymousViewer, 401},
		{"GET /audit", "10.0.0.5:4000", AnonymousViewer, 401},
		{"GET /cluster", "127.0.0.1:4000", AnonymousMetrics, 401},
		{"GET /metrics", "10.0.0.5:4000", AnonymousMetrics, 200},
		{"GET /metrics", "10.0.0.5:4000", AnonymousNone, 401},
		{"GET /healthz", "10.0.0.5:4000", AnonymousNone, 200},
		{"POST /cluster/drain", "127.0.0.1:4000", AnonymousNone, 401},
		{"POST /cluster/drain", "127.0.0.1:4000", AnonymousAdmin, 200},
		{"GET /audit", "127.0.0.1:4000", AnonymousAdmin, 200},
		{"GET /audit", "10.0.0.5:4000", AnonymousAdmin, 403},
	} {
		method, path, _ := strings.Cut(c.target, " ")
		r := local(method, path, "")
		r.RemoteAddr = c.remote
		w := request(t, &Access{Anonymous: c.open}, r)
		if w.Code != c.want {
			t.Errorf("%s from %s, anonymous %s: %d, want %d", c.target, c.remote, AnonymousNames[c.open], w.Code, c.want)
		}
	}
}

// signIn sends a token as the dashboard does.
func signIn(t *testing.T, a *Access, token, origin string) *httptest.ResponseRecorder {
	r := local("POST", SessionPath, url.Values{"token": {token}}.Encode())
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Origin", origin)
	return request(t, a, r)
}

type endedSessions struct {
	mu   sync.Mutex
	list []string
	fail error
}

func (e *endedSessions) Has(session string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Contains(e.list, session)
}

func (*endedSessions) Current() bool { return true }

func (e *endedSessions) Add(_ context.Context, session string, _ time.Time) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.fail == nil {
		e.list = append(e.list, session)
	}
	return e.fail
}

// TestStreamEndsWithItsSession, also when that is ended at another node.
func TestStreamEndsWithItsSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, ended := withRoles(AnonymousNone), &endedSessions{}
		a.SignedOut = ended
		r := local("GET", "/live", "")
		cookie := newSession(viewerToken, "", time.Now().Add(time.Hour))
		r.AddCookie(&http.Cookie{Name: sessionCookie, Value: cookie})
		began := time.Now()
		a.Guard(Route{Role: Viewer, Traits: Stream, Handler: func(_ http.ResponseWriter, r *http.Request) {
			time.Sleep(time.Minute)
			if r.Context().Err() != nil {
				t.Error("a stream ends before its session")
			}
			ended.Add(r.Context(), nameOf(cookie), time.Time{})
			<-r.Context().Done()
		}}, httptest.NewRecorder(), r)
		if lasted := time.Since(began); lasted > time.Minute+lookEvery {
			t.Errorf("the stream lasted %v", lasted)
		}
	})
}

func TestSession(t *testing.T) {
	a := withRoles(AnonymousNone)
	here := "http://" + local("GET", "/", "").Host
	w := signIn(t, a, adminToken, here)
	cookies := w.Result().Cookies()
	if w.Code != 204 || len(cookies) != 1 {
		t.Fatalf("%d %v %s", w.Code, cookies, w.Body)
	}
	cookie := cookies[0]
	if !cookie.HttpOnly || cookie.SameSite != http.SameSiteStrictMode || cookie.Secure || cookie.Path != "" || strings.Contains(cookie.Value, adminToken) {
		t.Errorf("cookie %v", cookie)
	}
	ask := func(a *Access, method, path, value string) *httptest.ResponseRecorder {
		r := local(method, path, "")
		r.AddCookie(&http.Cookie{Name: cookie.Name, Value: value})
		r.SetBasicAuth("of", "a proxy")
		return request(t, a, r)
	}
	for target, want := range map[string]int{"GET /cluster": 200, "GET /audit": 200, "GET /backup": 403, "POST /cluster/drain": 403} {
		method, path, _ := strings.Cut(target, " ")
		if got := ask(a, method, path, cookie.Value).Code; got != want {
			t.Errorf("%s in a session of an admin: %d, want %d", target, got, want)
		}
	}
	if w := ask(a, "GET", SessionPath, cookie.Value); !strings.Contains(w.Body.String(), `"name": "admin.tokens[0]"`) || !strings.Contains(w.Body.String(), `"reads": true`) {
		t.Errorf("who is signed in: %s", w.Body)
	}
	if w := ask(a, "GET", SessionPath, ""); w.Code != 200 || !strings.Contains(w.Body.String(), `"reads": false`) {
		t.Errorf("nobody is signed in: %d %s", w.Code, w.Body)
	}
	if out := ask(a, "DELETE", SessionPath, cookie.Value); out.Code != 204 || out.Result().Cookies()[0].MaxAge >= 0 {
		t.Errorf("sign out: %d %v", out.Code, out.Result().Cookies())
	}
	ended := &endedSessions{}
	a.SignedOut = ended
	if ended.fail = errors.New("no majority"); ask(a, "DELETE", SessionPath, cookie.Value).Code != 503 || ask(a, "GET", "/cluster", cookie.Value).Code != 200 {
		t.Error("a session that could not be ended for the cluster")
	}
	if ended.fail = nil; ask(a, "DELETE", SessionPath, cookie.Value).Code != 204 || ask(a, "GET", "/cluster", cookie.Value).Code != 401 {
		t.Error("a session goes on after its end")
	}
	if ask(a, "DELETE", SessionPath, cookie.Value); len(ended.list) != 1 || strings.Contains(cookie.Value, ended.list[0]) {
		t.Errorf("ended: %q", ended.list)
	}
	a.SignedOut = nil
	for about, value := range map[string]string{
		"over":                                newSession(adminToken, "", time.Now().Add(-time.Minute)),
		"too long":                            newSession(adminToken, "", time.Now().Add(2*sessionLength)),
		"a guess":                             newSession("another-long-token", "", time.Now().Add(time.Hour)),
		"changed":                             "9" + cookie.Value,
		"malformed":                           "x",
		"a person's where nobody signs in so": newSession("", "eve", time.Now().Add(time.Hour)),
		"a person's by a token":               newSession(adminToken, "eve", time.Now().Add(time.Hour)),
	} {
		if got := ask(a, "GET", "/cluster", value).Code; got != 401 {
			t.Errorf("a session that is %s: %d", about, got)
		}
	}
	without := withRoles(AnonymousNone)
	without.Tokens = []string{"the-token-that-replaced-it"}
	if got := ask(without, "GET", "/cluster", cookie.Value).Code; got != 401 {
		t.Errorf("a session whose token was removed: %d", got)
	}
}

// TestPeople: who has signed in at an identity provider reads, until the secret that all nodes share with it is replaced.
func TestPeople(t *testing.T) {
	a := withRoles(AnonymousNone)
	a.People, a.SignOn = "a-secret-of-the-client", "https://ops.example/sign-on"
	w := httptest.NewRecorder()
	a.SignInPerson(w, "ann@example.com", true)
	cookie := w.Result().Cookies()[0]
	ask := func(method, path string) *httptest.ResponseRecorder {
		r := local(method, path, "")
		r.AddCookie(cookie)
		return request(t, a, r)
	}
	if !cookie.Secure || !cookie.HttpOnly || ask("GET", "/cluster").Code != 200 || ask("POST", "/cluster/drain").Code != 403 || ask("GET", "/backup").Code != 403 {
		t.Errorf("cookie %v", cookie)
	}
	if got := ask("GET", SessionPath).Body.String(); !strings.Contains(got, `"name": "ann@example.com"`) || !strings.Contains(got, `"signOn": "https://ops.example/sign-on"`) {
		t.Errorf("who is signed in: %s", got)
	}
	a.People = "another-secret"
	if got := ask("GET", "/cluster").Code; got != 401 {
		t.Errorf("after the secret was replaced: %d", got)
	}
}

func TestSignInIsRefused(t *testing.T) {
	a := withRoles(AnonymousNone)
	host := local("GET", "/", "").Host
	for about, c := range map[string]struct {
		access        *Access
		token, origin string
		want          int
	}{
		"a wrong token":         {a, "wrong", "http://" + host, 401},
		"no token":              {a, "", "http://" + host, 401},
		"a long form":           {a, strings.Repeat("x", 2*sessionForm), "http://" + host, 401},
		"another origin":        {a, adminToken, "http://elsewhere.example", 403},
		"nothing to sign in to": {&Access{Anonymous: AnonymousAdmin}, adminToken, "http://" + host, 400},
	} {
		if w := signIn(t, c.access, c.token, c.origin); w.Code != c.want || len(w.Result().Cookies()) > 0 {
			t.Errorf("%s: %d %s, want %d", about, w.Code, w.Body, c.want)
		}
	}
	if w := signIn(t, a, viewerToken, "https://"+host); w.Code != 204 || !w.Result().Cookies()[0].Secure {
		t.Errorf("over https: %d %v", w.Code, w.Result().Cookies())
	}
}
