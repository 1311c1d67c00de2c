package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/control"
)

func TestCommandsFindTheGeneratedToken(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir())
	p := s.serveAsConfigured(t, "--log.level=debug").ready(s)
	file := filepath.Join(s.dir, control.TokenFileName)
	token := strings.TrimSpace(read(t, file))
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the token's file: %v, %v", info, err)
	}
	for _, args := range [][]string{{"status"}, {"keys", "create", "demo"}, {"backup", filepath.Join(t.TempDir(), "backup")}} {
		if code, out, said := command(append(args, "--admin", s.admin)...); code != terminal.ExitOK {
			t.Errorf("%v: exit code %d: %s%s", args, code, out, said)
		}
	}

	// A tunnel has another address than the node, as it would if it led to another machine.
	var sawToken atomic.Bool
	tunnel := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		sawToken.CompareAndSwap(false, r.In.Header.Get("Authorization") != "")
		r.SetURL(&url.URL{Scheme: "http", Host: s.admin})
	}})
	defer tunnel.Close()
	code, _, said := command("apps", "list", "--admin", tunnel.URL)
	if code != terminal.ExitRefused || sawToken.Load() || !strings.Contains(said, "on that node's machine") {
		t.Errorf("through a tunnel: exit code %d, token sent: %v: %s", code, sawToken.Load(), said)
	}

	_, link, said := command("dashboard", "--admin", s.admin)
	_, ticket, found := strings.Cut(strings.TrimSpace(link), "/dashboard/sign-in.html#ticket=")
	if !found || strings.Contains(link, token) {
		t.Fatalf("the link is %q: %s", link, said)
	}
	for _, want := range []int{http.StatusNoContent, http.StatusForbidden} {
		res, err := http.PostForm("http://"+s.admin+control.SessionPath, url.Values{"ticket": {ticket}})
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if signedIn := len(res.Cookies()) > 0; res.StatusCode != want || signedIn != (want == http.StatusNoContent) {
			t.Errorf("redeeming the ticket: %s with cookies %v, want %d", res.Status, res.Cookies(), want)
		}
	}

	p.kill()
	if strings.Contains(p.err.String(), token) {
		t.Error("the log has the token")
	}
	s.serveAsConfigured(t).ready(s)
	if code, _, said := command("apps", "list", "--admin", s.admin, "--token", token); code != terminal.ExitOK {
		t.Errorf("after a restart, the token is refused: %s", said)
	}
}

func TestUnsafeConfigurationsAreRefused(t *testing.T) {
	t.Parallel()
	app := func(secret string) string { return fmt.Sprintf("\napps: [{id: a, keys: [{key: 'a.b:%s'}]}]", secret) }
	const clustered = "node: {cluster_listen: '192.0.2.1:7900', gossip_listen: '192.0.2.1:7910'}"
	for text, want := range map[string]string{
		clustered: "[SECRET, plaintext]",
		clustered + "\ncluster: {secrets: [" + strongSecret + ", plaintext]}": "",
		"node: {listen: '192.0.2.1:8080'}" + app("secret"):                    "innkeeper secret",
		"node: {trusted_proxies: [127.0.0.1]}" + app("app-secret"):            "innkeeper secret",
		"node: {listen: '192.0.2.1:8080'}" + app("x7Rq2"):                     "",
		"node: {listen: '127.0.0.1:8080'}" + app("secret"):                    "",
		"node: {admin_listen: '192.0.2.1:8180'}\nadmin: {anonymous: admin}":   "only on a loopback address",
	} {
		path := file(t, text)
		code, _, said := command("config", "check", path)
		if (code == terminal.ExitOK) != (want == "") || !strings.Contains(said, want) {
			t.Errorf("config check of %s: exit code %d, want %q in: %s", text, code, want, said)
		}
		if want == "" {
			continue
		}
		if code, _, said := command("serve", "--config", path, "--node.data_dir", t.TempDir()); code != terminal.ExitRefused || !strings.Contains(said, want) {
			t.Errorf("serve with %s: exit code %d, want %q in: %s", text, code, want, said)
		}
	}
}

func TestConfigKeysPrintsOnlyRealSecrets(t *testing.T) {
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "root.secret")
	path := file(t, fmt.Sprintf("apps: [{id: a, keys: [{key: 'a.b:${generated:%s}'}]}]", secret))
	if code, out, said := command("config", "keys", path); code != terminal.ExitRefused || out != "" || !strings.Contains(said, "start the node first") {
		t.Errorf("before the first start: exit code %d: %s%s", code, out, said)
	}
	writeText(t, secret, strongSecret+"\n")
	if _, out, said := command("config", "keys", path); out != "a.b:"+strongSecret+"\n" {
		t.Errorf("got %s%s", out, said)
	}
}

func TestRunningNodeRefusesPlaceholders(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir())
	s.serveAsConfigured(t, "--node.trusted_proxies=127.0.0.1").ready(s)
	for _, secret := range []string{"change-me-app-secret", strongSecret} {
		for _, args := range [][]string{
			{"dialects", "set", "demo", "pusher", file(t, "{app_id: '1', key: k, secret: "+secret+"}")},
			{"keys", "create", "demo", "--secret-file", file(t, "demo.second:"+secret)},
			{"config", "apply", "--yes", file(t, "apps: [{id: demo, keys: [{key: 'demo.root:"+secret+"'}]}]")},
		} {
			code, _, said := command(append(args, "--admin", s.admin)...)
			refused := code == terminal.ExitRefused && strings.Contains(said, "is a placeholder")
			if secret == strongSecret && code != terminal.ExitOK || secret != strongSecret && !refused {
				t.Errorf("%v with the secret %s: exit code %d: %s", args[:2], secret, code, said)
			}
		}
	}
}

func TestNodeDoesNotStartEmptyInAnotherDirectory(t *testing.T) {
	t.Parallel()
	s := newSite(t, "data")
	serveIn := func(dir string) *process {
		cmd := itself(t, "", "serve", "--config", s.file)
		cmd.Dir = dir
		return launch(t, cmd)
	}
	home := filepath.Dir(s.file)
	serveIn(home).ready(s).kill()
	serveIn(t.TempDir()).refused(terminal.ExitRefused, "does not use the data in "+filepath.Join(home, "data"), "write an absolute path")
	if code, _, said := command("config", "check", s.file); code != terminal.ExitOK {
		t.Errorf("config check from another directory: exit code %d: %s", code, said)
	}
	serveIn(home).ready(s)
}
