package control

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// document is openapi.json as a program sees it.
func document(t *testing.T) map[string]any {
	t.Helper()
	var doc map[string]any
	if err := json.Unmarshal(OpenAPI, &doc); err != nil {
		t.Fatal(err)
	}
	return doc
}

// stub does every operation of the document.
func stub(t *testing.T, do Op) map[string]Op {
	t.Helper()
	list, err := documentedRoutes()
	if err != nil {
		t.Fatal(err)
	}
	ops := map[string]Op{}
	for _, r := range list {
		if ops[r.id] != nil {
			t.Errorf("two operations are called %q", r.id)
		}
		ops[r.id] = do
	}
	return ops
}

// guarded serves the control API and one route for each way in which other routes are protected. Those answer with status 200.
func guarded(t *testing.T, access *Access, ops map[string]Op) http.Handler {
	t.Helper()
	routes, err := Routes(ops, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	table, err := NewTable(append(routes,
		Route{Method: "GET", Path: "/healthz", Role: Public, Handler: next},
		Route{Method: "GET", Path: "/metrics", Role: Viewer, Traits: Metrics, Handler: next},
		Route{Method: "GET", Path: "/cluster", Role: Viewer, Handler: next},
		Route{Method: "GET", Path: "/audit", Role: Viewer, Traits: Private, Handler: next},
		Route{Method: "GET", Path: "/debug/pprof/", Role: Operator, Handler: next},
		Route{Method: "POST", Path: "/cluster/drain", Role: Operator, Handler: next},
		Route{Method: "GET", Path: "/backup", Role: Admin, Handler: next},
		Route{Path: SessionPath, Role: Public, Handler: access.Session}), nil)
	if err != nil {
		t.Fatal(err)
	}
	return Limit(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { access.Guard(table.Find(r), w, r) }))
}

func serve(t *testing.T, access *Access, ops map[string]Op, r *http.Request) *httptest.ResponseRecorder {
	t.Helper()
	w := httptest.NewRecorder()
	guarded(t, access, ops).ServeHTTP(w, r)
	return w
}

// request is serve with operations that all succeed.
func request(t *testing.T, access *Access, r *http.Request) *httptest.ResponseRecorder {
	t.Helper()
	return serve(t, access, stub(t, func(*Request) (any, error) { return map[string]any{}, nil }), r)
}

func local(method, target, body string) *http.Request {
	r := httptest.NewRequest(method, "http://127.0.0.1:8180"+target, strings.NewReader(body))
	r.RemoteAddr = "127.0.0.1:50000"
	return r
}

func TestEveryOperationIsServed(t *testing.T) {
	var done string
	ops := stub(t, nil)
	for id := range ops {
		ops[id] = func(*Request) (any, error) { done = id; return map[string]any{}, nil }
	}
	list, _ := routes(OpenAPI)
	for _, r := range list {
		path := regexp.MustCompile(`\{[a-z]+\}`).ReplaceAllString(r.Path, "x")
		done = ""
		w := serve(t, &Access{Anonymous: AnonymousAdmin}, ops, local(r.Method, path, "{}"))
		if w.Code != 200 || done != r.id {
			t.Errorf("%s %s: %d by %q, want %q", r.Method, r.Path, w.Code, done, r.id)
		}
		if w := serve(t, &Access{Anonymous: AnonymousAdmin}, ops, local("TRACE", path, "")); w.Code != 405 || w.Header().Get("Allow") == "" {
			t.Errorf("TRACE %s: %d, Allow %q", r.Path, w.Code, w.Header().Get("Allow"))
		}
	}
	if w := serve(t, &Access{Anonymous: AnonymousAdmin}, ops, local("GET", "/openapi.json", "")); w.Code != 200 || !json.Valid(w.Body.Bytes()) {
		t.Errorf("/openapi.json: %d", w.Code)
	}
	delete(ops, "me")
	if _, err := Routes(ops, nil); err == nil || !strings.Contains(err.Error(), `"me"`) {
		t.Errorf("an operation that nobody does: %v", err)
	}
	ops["me"], ops["more"] = ops["listApps"], ops["listApps"]
	if _, err := Routes(ops, nil); err == nil || !strings.Contains(err.Error(), `"more"`) {
		t.Errorf("an operation that is not in the document: %v", err)
	}
}

// TestDocumentIsWhole checks what tools that read the document rely on: every reference leads somewhere, parameters of paths
// are described. Package wholenode validates the examples and real responses.
func TestDocumentIsWhole(t *testing.T) {
	doc := document(t)
	if doc["openapi"] != "3.1.0" {
		t.Errorf("openapi %v", doc["openapi"])
	}
	var walk func(at string, v any)
	walk = func(at string, v any) {
		switch v := v.(type) {
		case []any:
			for i, item := range v {
				walk(fmt.Sprintf("%s[%d]", at, i), item)
			}
		case map[string]any:
			if ref, ok := v["$ref"].(string); ok {
				if _, err := resolve(doc, ref); err != nil {
					t.Errorf("%s: %v", at, err)
				}
			}
			for key, item := range v {
				walk(at+"/"+key, item)
			}
		}
	}
	walk("", doc)
	for path, item := range doc["paths"].(map[string]any) {
		var named []string
		parameters, _ := item.(map[string]any)["parameters"].([]any)
		for _, p := range parameters {
			named = append(named, p.(map[string]any)["name"].(string))
		}
		var used []string
		for _, m := range regexp.MustCompile(`\{([a-z]+)\}`).FindAllStringSubmatch(path, -1) {
			used = append(used, m[1])
		}
		if !slices.Equal(named, used) {
			t.Errorf("%s describes the parameters %q", path, named)
		}
	}
}

func resolve(doc map[string]any, ref string) (any, error) {
	var at any = doc
	for _, part := range strings.Split(strings.TrimPrefix(ref, "#/"), "/") {
		m, ok := at.(map[string]any)
		if !ok || m[part] == nil {
			return nil, fmt.Errorf("%s leads nowhere", ref)
		}
		at = m[part]
	}
	return at, nil
}

func TestWhoIsLetIn(t *testing.T) {
	const token = "a-token-that-is-long"
	with := &Access{Tokens: []string{"another-long-token", token}}
	for _, c := range []struct {
		name   string
		access *Access
		bend   func(*http.Request)
		want   int
	}{
		{"this machine", &Access{Anonymous: AnonymousAdmin}, func(*http.Request) {}, 200},
		{"this machine by name", &Access{Anonymous: AnonymousAdmin}, func(r *http.Request) { r.Host = "localhost:8180" }, 200},
		{"this machine, IPv6", &Access{Anonymous: AnonymousAdmin}, func(r *http.Request) { r.RemoteAddr, r.Host = "[::1]:4000", "[::1]:8180" }, 200},
		{"another machine", &Access{Anonymous: AnonymousAdmin}, func(r *http.Request) { r.RemoteAddr = "10.0.0.5:4000" }, 403},
		{"a page of a name that leads here", &Access{Anonymous: AnonymousAdmin}, func(r *http.Request) { r.Host = "evil.example" }, 403},
		{"a proxy", &Access{Anonymous: AnonymousAdmin}, func(r *http.Request) { r.Header.Set("X-Forwarded-For", "10.0.0.5") }, 403},
		{"no token", with, func(*http.Request) {}, 401},
		{"wrong token", with, func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token+"x") }, 401},
		{"another scheme", with, func(r *http.Request) { r.SetBasicAuth("a", token) }, 401},
		{"token", with, func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token); r.RemoteAddr = "10.0.0.5:4000" }, 200},
		{"a page of another origin", with, func(r *http.Request) {
			r.Header.Set("Authorization", "Bearer "+token)
			r.Header.Set("Sec-Fetch-Site", "cross-site")
		}, 403},
	} {
		r := local("POST", Prefix+"/accounts/default/apps", "{}")
		c.bend(r)
		ran := false
		w := serve(t, c.access, stub(t, func(*Request) (any, error) { ran = true; return map[string]any{}, nil }), r)
		if w.Code != c.want || ran != (c.want == 200) {
			t.Errorf("%s: %d, done %v; want %d: %s", c.name, w.Code, ran, c.want, w.Body)
		}
		if w.Code != 200 && !strings.Contains(w.Body.String(), `"statusCode": `) {
			t.Errorf("%s: the answer is no error: %s", c.name, w.Body)
		}
	}
}

func TestGuardedEndpoints(t *testing.T) {
	for target, want := range map[string]int{
		"GET /healthz": 200, "GET /metrics": 200, "GET /cluster": 200,
		"GET /backup": 401, "GET /debug/pprof/": 401, "POST /cluster/drain": 401,
	} {
		method, path, _ := strings.Cut(target, " ")
		w := request(t, &Access{Tokens: []string{"a-token-that-is-long"}}, local(method, path, ""))
		if w.Code != want {
			t.Errorf("%s: %d, want %d", target, w.Code, want)
		}
	}
}

func TestBadBodies(t *testing.T) {
	decode := func(r *Request) (any, error) {
		var in struct {
			Name *string
			N    *int
		}
		if err := r.Decode(&in); err != nil {
			return nil, err
		}
		return Created(in), nil
	}
	for _, c := range []struct {
		body, contentType string
		want              int
		says              string
	}{
		{`{"name":"x"}`, "application/json", 201, ""},
		{`{"name":"x"}`, "", 201, ""},
		{``, "", 400, "JSON object"},
		{`[]`, "", 400, "JSON object"},
		{`null`, "", 400, "JSON object"},
		{`{"name":"x"} {}`, "", 400, "trailing data"},
		{`{"name":"x","color":1}`, "", 400, `"field": "color"`},
		{`{"name":5}`, "", 400, `it must be text`},
		{`{"name":"x"}`, "text/plain", 415, "text/plain"},
		{`{"name":"` + strings.Repeat("x", bodyMax) + `"}`, "", 413, "262144"},
	} {
		r := local("POST", Prefix+"/accounts/default/apps", c.body)
		r.Header.Set("Content-Type", c.contentType)
		if c.contentType == "" {
			r.Header.Del("Content-Type")
		}
		w := serve(t, &Access{Anonymous: AnonymousAdmin}, stub(t, decode), r)
		if w.Code != c.want || !strings.Contains(w.Body.String(), c.says) {
			t.Errorf("%.40s (%s): %d %s; want %d with %s", c.body, c.contentType, w.Code, w.Body, c.want, c.says)
		}
	}
}

// TestLargeConfiguration: the apps of a large file fit into a request. The partition log bounds them compressed.
func TestLargeConfiguration(t *testing.T) {
	body := `{"apps":[` + strings.Repeat(`{"id":"demo","keys":[]},`, bodyMax/20) + `{}]}`
	read := func(r *Request) (any, error) { return r.Map() }
	for _, target := range []string{"PUT /configuration", "POST /configuration/changes"} {
		method, path, _ := strings.Cut(target, " ")
		if w := serve(t, &Access{Anonymous: AnonymousAdmin}, stub(t, read), local(method, Prefix+path, body)); w.Code != 200 {
			t.Errorf("%s of %d bytes: %d %.200s", target, len(body), w.Code, w.Body)
		}
	}
}
