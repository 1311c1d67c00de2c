package main

import (
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// planted begins every secret of TestSecretsStaySecret.
const planted = "pl4nted"

// plantedForms match it as it is and within base64, wherever it begins there.
var plantedForms = func() *regexp.Regexp {
	forms := []string{planted}
	for shift := range 3 {
		text := base64.RawStdEncoding.EncodeToString([]byte(strings.Repeat("x", shift) + planted))
		forms = append(forms, regexp.QuoteMeta(text[(shift*8+5)/6:len(text)-1]))
	}
	return regexp.MustCompile(strings.Join(forms, "|"))
}()

// clean fails for secrets in something that others may read.
func clean(t *testing.T, what, text string) {
	t.Helper()
	for _, at := range plantedForms.FindAllStringIndex(text, 3) {
		t.Errorf("%s shows a secret: …%q…", what, text[max(at[0]-150, 0):min(at[1]+40, len(text))])
	}
}

// TestSecretsStaySecret has a node with secrets in all places do all it does, with clients that send others, right and wrong
// ones, and searches what it logs and shows: log, pages, metrics, profiles, events about clients, the list of processes and
// the stacks at its end.
func TestSecretsStaySecret(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"a:", "ab:", "abc:"} {
		if !plantedForms.MatchString("Basic " + base64.StdEncoding.EncodeToString([]byte(name+planted+"-x"))) {
			t.Fatalf("a secret behind %s would not be found", name)
		}
	}
	dir := t.TempDir()
	inFile := filepath.Join(dir, "secret")
	if err := os.WriteFile(inFile, []byte(planted+"-file\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := newSite(t, filepath.Join(dir, "data"))
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "unknown token: "+r.Header.Get("Authorization"), http.StatusUnauthorized)
	}))
	defer target.Close()
	signing := "whsec_" + base64.StdEncoding.EncodeToString([]byte(planted+"-that-signs-requests"))
	apps := fmt.Sprintf(`
- id: demo
  keys:
  - {key: "demo.root:%[1]s-root", capability: {"[*]*": ["*"]}}
  - {key: "demo.variable:${PLANTED}"}
  - {key: "demo.file:${file:%[2]s}"}
  lifecycle: true
  rules:
  - id: state
    source: channel.state
    target: {url: "http://me:%[1]s-password@%[4]s/events?token=%[1]s-query", headers: {Authorization: "Bearer %[1]s-header"}, secrets: [%[3]s]}
  - id: messages
    source: channel.message
    target: {url: "https://%[1]s-user@127.0.0.1:1/", format: ably, signing_key: root, headers: {X-Key: "${PLANTED}"}}
  - id: grpc
    source: channel.state
    target: {url: "grpc://127.0.0.1:1", headers: {authorization: "%[1]s-metadata"}}
`, planted, inFile, signing, target.Listener.Addr())
	text := fmt.Sprintf("node: {data_dir: %q, listen: %q, admin_listen: %q, cluster_listen: %q, gossip_listen: %q}\napps:%s\nadmin: {tokens: [%s-of-operators], access: [{name: look, role: viewer, token: %s-of-viewers}], oidc: {issuer: 'http://localhost:1', client_id: x, client_secret: %s-of-the-client, url: 'http://localhost:1', claim: groups, values: [x]}}\ncluster: {partitions: 8, secrets: [%s-that-all-nodes-share-and-nobody-else]}\nlog: {level: debug}\n",
		s.dir, s.client, s.admin, s.cluster, s.gossip, apps, planted, planted, planted, planted)
	if err := os.WriteFile(s.file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s.environ = []string{"PLANTED=" + planted + "-variable"}
	p := s.serve(t).ready(s)

	// The app's owner follows what clients do.
	watch, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+s.client+"/sse?v=1.2&channels=%5Bmeta%5DclientEvents:connections,%5Bmeta%5DclientEvents:apiRequests,%5Bmeta%5Dlog,%5Bmeta%5Dconnection.lifecycle", nil)
	if err != nil {
		t.Fatal(err)
	}
	watch.SetBasicAuth("demo.root", planted+"-root")
	var events buffer
	stream, err := http.DefaultClient.Do(watch)
	if err != nil || stream.StatusCode != http.StatusOK {
		t.Fatal(stream, err)
	}
	defer stream.Body.Close()
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("events: %s", &events)
		}
	})
	go io.Copy(&events, stream.Body)

	for _, credential := range []string{
		"key=demo.root:" + planted + "-root", "key=demo.root:" + planted, "key=nobody.root:" + planted, "key=" + planted, "key=demo." + planted + ":x%zz",
		"accessToken=" + planted, "access_token=demo." + planted, "accessToken=" + planted + ".a.b", "resume=" + planted + "&key=demo.root:" + planted + "-root",
	} {
		for _, request := range []string{
			"GET /?v=5&%s HTTP/1.1\r\nHost: x\r\n" + upgrade + "\r\n", "GET /channels/chat:a/messages?%s HTTP/1.1\r\nHost: x\r\n\r\n",
			"GET /sse?channels=chat:a&%s HTTP/1.1\r\nHost: x\r\n\r\n", "GET /events?%s HTTP/1.1\r\nHost: x\r\n\r\n", "GET /nowhere?%s HTTP/1.1\r\nHost: x\r\n\r\n",
			"GET /?%s HTTP/9\r\n\r\n", "GET /?%s HTTP/1.1\r\nHost: x\r\nno header\r\n\r\n", "POST /keys/demo.root/requestToken?%s HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}",
		} {
			s.say(t, fmt.Sprintf(request, credential))
		}
	}
	for _, header := range []string{"Basic " + base64.StdEncoding.EncodeToString([]byte("demo.root:"+planted)), "Basic " + planted, "Bearer " + planted, planted + " x", "Bearer demo.root:" + planted} {
		s.say(t, "GET /channels HTTP/1.1\r\nHost: x\r\nAuthorization: "+header+"\r\n\r\n")
		s.say(t, "GET / HTTP/1.1\r\nHost: x\r\nAuthorization: "+header+"\r\n"+upgrade+"\r\n")
	}
	for _, frame := range []string{`{"action":10,"channel":"chat:a"}`, `{"action":17,"auth":{"accessToken":"` + planted + `"}}`, `{"action":17,"auth":{"accessToken":{"x":"` + planted + `"}}}`, `{"action":"` + planted + `"}`, planted} {
		s.say(t, "GET /?v=5&key=demo.root:"+planted+"-root HTTP/1.1\r\nHost: x\r\n"+upgrade+"\r\n"+string(append([]byte{0x81, 0x80 | byte(len(frame)), 0, 0, 0, 0}, frame...)))
	}
	until(t, "complaints about targets", func() bool {
		log := p.err.String()
		return strings.Contains(log, "unknown token") && strings.Contains(log, "rule=grpc")
	})
	until(t, "events about refused clients", func() bool { // who is interested is asked now and then
		s.say(t, "GET /?v=5&key=demo.root:"+planted+" HTTP/1.1\r\nHost: x\r\n"+upgrade+"\r\n")
		s.say(t, "GET /channels/chat:a/messages?key=demo.root:"+planted+"-root HTTP/1.1\r\nHost: x\r\n\r\n")
		return strings.Contains(events.String(), "connection.refused") && strings.Contains(events.String(), "request.succeeded")
	})

	if err := os.WriteFile(s.file, []byte(text+"auth: {apps_api: *"+planted+"}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p.cmd.Process.Signal(syscall.SIGHUP)
	until(t, "complaint about the configuration", func() bool { return strings.Contains(p.err.String(), "was not reloaded") })

	for _, token := range []string{"", planted + "-wrong", planted + "-of-operators"} {
		for _, path := range []string{
			"/", "/healthz", "/readyz", "/metrics", "/cluster", "/channels", "/rules", "/channel?app=demo&channel=chat:a", "/meter?app=demo", "/dashboard/", "/live",
			"/openapi.json", "/v1/me", "/v1/apps", "/v1/apps/demo", "/v1/apps/demo/namespaces", "/v1/apps/demo/rules", "/v1/apps/demo/keys", "/v1/accounts", "/v1/limits", "/debug/pprof/", "/debug/pprof/cmdline",
			"/debug/pprof/goroutine?debug=2", "/debug/pprof/heap?debug=1", "/debug/pprof/allocs", "/debug/vars", "/nowhere",
		} {
			clean(t, path, s.admins(t, path, token))
		}
	}
	cmdline, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", p.cmd.Process.Pid))
	if err != nil {
		t.Error(err)
	}
	clean(t, "the list of processes", string(cmdline))
	clean(t, "events about clients", events.String())
	p.cmd.Process.Signal(syscall.SIGQUIT) // stacks of all goroutines, as a panic prints them
	<-p.done
	if !strings.Contains(p.err.String(), "goroutine ") {
		t.Error("there are no stacks")
	}
	clean(t, "the log", p.err.String())
}

const upgrade = "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"

// say sends bytes to the client listener and waits for the beginning of an answer, or the end.
func (s site) say(t *testing.T, request string) {
	t.Helper()
	conn, err := net.Dial("tcp", s.client)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(patience))
	io.WriteString(conn, request)
	conn.Read(make([]byte, 4096))
}

// admins gets what the admin listener shows, of endless answers the beginning.
func (s site) admins(t *testing.T, path, token string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+s.admin+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if path == "/live" {
		b := make([]byte, 64<<10)
		n, _ := io.ReadAtLeast(res.Body, b, 1000)
		return string(b[:n])
	}
	b, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(path, err)
	}
	return fmt.Sprint(res.Header, string(b))
}

// TestCommandsShowNoSecrets: neither help, nor a summary of a configuration, nor any complaint about it repeats a secret.
func TestCommandsShowNoSecrets(t *testing.T) {
	good := func(apps, more string) string {
		return "apps: [{id: demo, keys: [{key: 'demo.root:" + planted + "'}]" + apps + "}]\n" + more
	}
	target := func(target string) string {
		return good(", rules: [{id: r, source: channel.state, target: {"+target+"}}]", "")
	}
	for name, text := range map[string]string{
		"good":   target("url: 'https://me:" + planted + "@x.org/e?a=" + planted + "', headers: {A: " + planted + "}, secrets: [" + planted + planted + planted + "]"),
		"tokens": good("", "admin: {tokens: ["+planted+"-of-operators]}"), "a short secret of the cluster": good("", "cluster: {secrets: ["+planted+"]}"), "one with white space": good("", "cluster: {secrets: ['"+planted+" with white space, which is long enough']}"), "tokens that are a map": good("", "admin: {tokens: {"+planted+": x}}"), "tokens that are text": good("", "admin: {tokens: "+planted+"}"),
		"a token without a list": good("", "admin: {access: "+planted+"}"), "tokens without roles": good("", "admin: {access: ["+planted+"]}"), "a role that is a token": good("", "admin: {access: [{name: a, rol: viewer, token: "+planted+" x}]}"),
		"a secret of a client that is a list": good("", "admin: {oidc: {client_secret: ["+planted+"]}}"),
		"an anchor":                           good("", "admin: {tokens: [*"+planted+"]}"), "a tag": good("", "admin: {tokens: [!!int "+planted+"]}"), "a map as a key": good("", "admin: {tokens: {{"+planted+": x}: y}}"),
		"text only": planted, "a key with a colon too many": "apps: [{id: demo, keys: [{'demo.root:" + planted + "': x}]}]", "a key that is text": "apps: [{id: demo, keys: ['demo.root:" + planted + "']}]",
		"a dot in the secret": "apps: [{id: demo, keys: [{key: 'demo.root:" + planted + ".x'}]}]", "no colon": "apps: [{id: demo, keys: [{key: " + planted + "}]}]",
		"another app's key":    "apps: [{id: demo, keys: [{key: 'other.root:" + planted + "'}]}]",
		"keys twice":           "apps: [{id: demo, keys: [{key: 'demo.root:" + planted + "'}, {key: 'demo.root:" + planted + "'}]}]",
		"a URL without scheme": target("url: 'me:" + planted + "@x.org/e'"), "a URL without host": target("url: 'http://me:" + planted + "@/?" + planted + "'"),
		"a URL with a bad port": target("url: 'http://me:" + planted + "@x.org:port/'"), "another scheme": target("url: 'ftp://me:" + planted + "@x.org/'"), "gRPC with a user": target("url: 'grpc://me:" + planted + "@x.org:1'"),
		"TLS without": target("url: 'http://me:" + planted + "@x.org/', tls: {server_name: x}"), "a header with a line break": target("url: 'http://x.org/', headers: {A: \"" + planted + "\\n\"}"),
		"a header that is a list": target("url: 'http://x.org/', headers: {A: [" + planted + "]}"), "a secret that is no base64": target("url: 'http://x.org/', secrets: ['whsec_" + planted + "!']"),
		"a short secret": target("url: 'http://x.org/', secrets: [" + planted + "]"), "secrets that are text": target("url: 'http://x.org/', secrets: " + planted),
		"a number that is none": good("", "channels: {presence_members: '${file:nowhere}'}"),
	} {
		path := filepath.Join(t.TempDir(), "n.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		code, said := asOperator("INNKEEPER_ADMIN_TOKEN="+planted, "config", "check", path)
		if (code == terminal.ExitOK) != (name == "good" || name == "tokens") {
			t.Errorf("%s: code %d: %s", name, code, said)
		}
		clean(t, name, said)
	}
	for _, args := range []string{"--help", "serve --help", "dev --help", "backup --help", "events tail --help", "keys create --help", "cluster members", "apps list", "backup x", "drain n1", "stats --key " + planted, "events tail --key demo.x:" + planted} {
		for _, variable := range []string{"INNKEEPER_ADMIN_TOKEN=", "INNKEEPER_ADMIN_TOKENS=", "INNKEEPER_APPS_0_KEYS="} {
			list := strings.Fields(args)
			if !strings.Contains(args, "help") {
				flag := "--admin"
				if list[0] == "stats" || list[0] == "events" {
					flag = "--url"
				}
				list = append(list, flag, "http://me:"+planted+"@127.0.0.1:1")
			}
			if list[0] == "events" && len(list) > 3 && variable != "INNKEEPER_ADMIN_TOKEN=" {
				continue
			}
			_, said := asOperator(variable+planted, list...)
			clean(t, args, said)
		}
	}
}
