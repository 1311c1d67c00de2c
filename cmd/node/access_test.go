package node

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/admin/audit"
)

const lookToken, masterToken = "a-token-to-look-with", "a-token-that-is-long"

// closed is a node that shows nothing without a token.
func closed(dir string) config.Config {
	cfg := settings(dir)
	cfg.Admin = config.Admin{
		Tokens: []string{masterToken}, Anonymous: "none",
		Access: []config.AdminAccess{{Name: "grafana", Role: "viewer", Token: lookToken}},
	}
	return cfg
}

// asOperator asks the admin API with a token.
func (r *running) asOperator(token, method, path, body string) (status int, answer string) {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.t.Context(), method, "http://"+r.AdminAddr()+path, strings.NewReader(body))
	if err != nil {
		r.t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := httpClient(r.t).Do(req)
	if err != nil {
		r.t.Fatal(err)
	}
	defer res.Body.Close()
	b, _ := io.ReadAll(res.Body)
	return res.StatusCode, string(b)
}

// TestSignIn signs in as a browser does, behind a proxy that serves the admin API below a path of its own, and follows the live
// stream until the token is removed.
func TestSignIn(t *testing.T) {
	t.Parallel()
	cfg := closed(t.TempDir())
	n := run(t, cfg).ready()
	admin := &url.URL{Scheme: "http", Host: n.AdminAddr()}
	proxy := httptest.NewServer(http.StripPrefix("/ops/innkeeper", &httputil.ReverseProxy{FlushInterval: -1, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(admin)
		r.Out.Host = r.In.Host
	}}))
	defer proxy.Close()
	jar, _ := cookiejar.New(nil)
	browser := &http.Client{Jar: jar}
	open := func(path string) *http.Response {
		t.Helper()
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, proxy.URL+"/ops/innkeeper"+path, nil)
		req.Header.Set("Accept", "text/html")
		res, err := browser.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { res.Body.Close() })
		return res
	}
	for _, path := range []string{"/", "/dashboard", "/dashboard/", "/dashboard/index.html"} {
		if res := open(path); res.StatusCode != 200 || res.Request.URL.Path != "/ops/innkeeper/dashboard/sign-in.html" {
			t.Errorf("%s before signing in: %s at %s", path, res.Status, res.Request.URL)
		}
	}
	if res := open("/live"); res.StatusCode != 401 {
		t.Errorf("/live before signing in: %s", res.Status)
	}
	res, err := browser.PostForm(proxy.URL+"/ops/innkeeper/session", url.Values{"token": {lookToken}})
	if err != nil || res.StatusCode != 204 {
		t.Fatalf("sign in: %v %v", res, err)
	}
	res.Body.Close()
	if res := open("/"); res.StatusCode != 200 || res.Request.URL.Path != "/ops/innkeeper/dashboard/" {
		t.Errorf("after signing in: %s at %s", res.Status, res.Request.URL)
	}
	live := open("/live")
	if live.StatusCode != 200 {
		t.Fatalf("/live: %s", live.Status)
	}
	cfg.Admin.Access = nil
	if changed, restart, err := n.Reload(cfg); err != nil || len(restart) > 0 || strings.Join(changed, " ") != "admin.access" {
		t.Errorf("reload: %v %v %v", changed, restart, err)
	}
	if _, err := io.Copy(io.Discard, live.Body); err != nil { // ends
		t.Errorf("the stream: %v", err)
	}
	n.until("the session to end with its token", func() bool { return open("/live").StatusCode == 401 })
}

// TestAudit makes changes through one node and reads about them on the other, also after the first one is gone.
func TestAudit(t *testing.T) { simulate(t, testAudit) }

func testAudit(t *testing.T) {
	first := run(t, closed(t.TempDir())).ready()
	cfg := joining(t.TempDir(), first)
	cfg.Admin = closed("").Admin
	second := run(t, cfg).ready()
	for _, c := range []struct {
		token, method, path, body string
		want                      int
	}{
		{lookToken, "POST", "/v1/accounts/default/apps", `{"id":"shop"}`, 403},
		{masterToken, "POST", "/v1/accounts/default/apps", `{"id":"shop"}`, 201},
		{masterToken, "POST", "/v1/apps/shop/keys", `{"name":"web"}`, 201},
		{lookToken, "GET", "/v1/apps/shop/keys", "", 403},
		{lookToken, "GET", "/v1/apps/shop", "", 200},
		{"", "GET", "/audit", "", 401},
	} {
		if status, answer := second.asOperator(c.token, c.method, c.path, c.body); status != c.want {
			t.Errorf("%s %s with %q: %d, want %d: %s", c.method, c.path, c.token, status, c.want, answer)
		}
	}
	first.until("both changes on the other node", func() bool {
		status, answer := first.asOperator(lookToken, "GET", "/audit", "")
		var page struct{ Entries []audit.Entry }
		if err := json.Unmarshal([]byte(answer), &page); err != nil || status != 200 {
			t.Fatalf("%d %s %v", status, answer, err)
		}
		if len(page.Entries) < 2 {
			return false
		}
		e := page.Entries[1]
		if len(page.Entries) != 2 || e.Made != "shop" || e.By != "admin.tokens[0]" || e.From != "127.0.0.1" || e.Node != second.ID() || e.Status != 201 {
			t.Errorf("entries %+v", page.Entries)
		}
		return true
	})
	if !strings.Contains(second.log.String(), `change="POST /v1/apps/shop/keys"`) {
		t.Error("the node's log lacks the change")
	}
}
