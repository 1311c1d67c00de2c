package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/cli"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

// begin runs a command line beside the test, with real nodes. A test that uses it may run in parallel.
func begin(t *testing.T, environ []string, stdin io.Reader, args ...string) *session {
	t.Helper()
	s := &session{t: t, signals: make(chan os.Signal, 2), exits: make(chan int, 1), code: make(chan int, 1)}
	go func() {
		s.code <- run(args, terminal.Env{Environ: environ, Stdin: stdin, Stdout: &s.out, Stderr: &s.err, Signals: s.signals, Exit: func(c int) { s.exits <- c }})
	}()
	return s
}

// done waits for the end of a command, which must succeed, and returns what it said.
func (s *session) done() string {
	s.t.Helper()
	if code := s.exit(); code != terminal.ExitOK {
		s.t.Fatalf("exit code %d: %s%s", code, s.out.String(), s.err.String())
	}
	return s.out.String()
}

// reach are the variables with which commands find a node.
func (s site) reach() []string {
	return []string{"INNKEEPER_URL=" + s.client, "INNKEEPER_KEY=demo.root:geheim", "INNKEEPER_ADMIN=" + s.admin}
}

// TestPublishAndSubscribe: what is published in one terminal is seen in another, in all forms.
func TestPublishAndSubscribe(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.serve(t).ready(s)
	env := s.reach()
	lines := begin(t, env, nil, "subscribe", "chat:a", "--presence", "--occupancy")
	lines.await("subscribers=1")
	begin(t, env, nil, "publish", "chat:a", "hello", "--name", "greeting").done()
	begin(t, env, strings.NewReader("\ufeff"+`{"n":1}`), "publish", "chat:a").done() // as programs on Windows write it
	begin(t, env, nil, "publish", "chat:a", `{"n":2}`, "--text").done()
	begin(t, env, strings.NewReader("\ufeffone\ntwo\n"), "publish", "chat:a", "--lines").done()
	begin(t, env, strings.NewReader("\xff\x00"), "publish", "chat:a").done()
	begin(t, env, strings.NewReader("a\x1b[31mb\n"), "publish", "chat:a").done()
	begin(t, env, nil, "publish", "chat:a", "no {n}", "--count", "2").done()
	lines.await("no 2")
	lines.signals <- syscall.SIGINT
	var got []string
	for line := range strings.Lines(lines.done()) {
		if _, rest, _ := strings.Cut(line, "  "); strings.HasPrefix(rest, "message") {
			got = append(got, strings.Join(strings.Fields(rest)[2:], " "))
		}
	}
	want := []string{"greeting hello", `{"n":1}`, `{"n":2}`, "one", "two", "base64:/wA=", `a\x1b[31mb`, "no 1", "no 2"}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}

	var shown []cli.ChannelEvent
	dec := json.NewDecoder(strings.NewReader(begin(t, env, nil, "subscribe", "chat:a", "--rewind", "9", "--count", "3", "--json").done()))
	for dec.More() {
		var e cli.ChannelEvent
		if err := dec.Decode(&e); err != nil {
			t.Fatal(err)
		}
		shown = append(shown, e)
	}
	if len(shown) != 3 || shown[0].Name != "greeting" || shown[0].Data != "hello" || shown[2].Data != `{"n":2}` || shown[0].Timestamp == 0 || shown[0].ID == "" {
		t.Errorf("as JSON: %+v", shown)
	} else if object, ok := shown[1].Data.(map[string]any); !ok || object["n"] != 1.0 {
		t.Errorf("an object is shown as %v", shown[1].Data)
	}
	if raw := begin(t, env, nil, "subscribe", "chat:a", "--rewind", "9", "--count", "1", "--raw").done(); raw != "hello\n" {
		t.Errorf("--raw: %q", raw)
	}

	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"subscribe", ":x"}, terminal.ExitRefused, "begins with ':'"},
		{[]string{"subscribe", "x", "--key", "demo.root:wrong"}, terminal.ExitRefused, "unknown key or wrong secret"},
		{[]string{"publish", "x", "y", "--key", "demo.root:wrong"}, terminal.ExitRefused, "unknown key or wrong secret"},
		{[]string{"publish", "x", "y", "--key", apiclient.DevKey}, terminal.ExitRefused, "pass --key"},
		{[]string{"subscribe", "--url", s.admin}, terminal.ExitRefused, "is it the client address of a node?"},
		{[]string{"subscribe", "--no-messages"}, terminal.ExitUsage, "leaves nothing to show"},
		{[]string{"publish", "x", "--lines", "--count", "2"}, terminal.ExitUsage, "--lines"},
		{[]string{"publish", "x", "y", "--count", "0"}, terminal.ExitUsage, "--count"},
		{[]string{"publish", "x"}, terminal.ExitUsage, "nothing to publish"},
	} {
		b := begin(t, env, nil, c.args...)
		if code := b.exit(); code != c.code || !strings.Contains(b.err.String(), c.says) {
			t.Errorf("%q: code %d, want %d: %s", c.args, code, c.code, b.err.String())
		}
	}
}

// TestReaderGoes: "innkeeper subscribe | head -1" ends by itself, though nothing more is published.
func TestReaderGoes(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.serve(t).ready(s)
	begin(t, s.reach(), nil, "publish", "chat:a", "hello").done()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	code := make(chan int, 1)
	go func() {
		args := []string{"subscribe", "chat:a", "--rewind", "1", "--raw"}
		code <- run(args, terminal.Env{Environ: s.reach(), Stdout: &terminal.Output{To: w}, Stderr: io.Discard, Signals: make(chan os.Signal), Exit: func(int) {}})
	}()
	if _, err := io.ReadFull(r, make([]byte, len("hello\n"))); err != nil {
		t.Error(err)
	}
	r.Close()
	select {
	case c := <-code:
		if c != terminal.ExitOK {
			t.Errorf("exit code %d", c)
		}
	case <-time.After(patience):
		t.Error("still running")
	}
}

// TestSubscribeSurvivesARestart: a subscriber waits for its node to return and goes on.
func TestSubscribeSurvivesARestart(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	p := s.serve(t).ready(s)
	lines := begin(t, s.reach(), nil, "subscribe", "chat:a", "--occupancy")
	lines.await("subscribers=1")
	p.kill()
	s.serve(t).ready(s)
	for !strings.Contains(lines.out.String(), "again") { // whether it is attached is not told: what it shows is
		begin(t, s.reach(), nil, "publish", "chat:a", "again").done()
	}
	if !strings.Contains(lines.err.String(), "connecting again") {
		t.Errorf("nothing is said of it: %s", lines.err.String())
	}
	lines.signals <- syscall.SIGINT
	lines.done()
}

// TestWhichCluster: flags come before the context that is named, then variables, then the selected context, whose key goes to
// no other cluster.
func TestWhichCluster(t *testing.T) {
	t.Parallel()
	var asked string
	serve := func(name string) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			user, _, _ := r.BasicAuth()
			asked = name + " " + user
			io.WriteString(w, "[]")
		}))
		t.Cleanup(server.Close)
		return server.URL
	}
	prod, local := serve("prod"), serve("local")
	home := "XDG_CONFIG_HOME=" + t.TempDir()
	must := func(args ...string) string {
		t.Helper()
		return begin(t, []string{home}, strings.NewReader("prod.key:secret\n"), args...).done()
	}
	must("context", "add", "prod", "--url", prod, "--key-file", "-")
	must("context", "add", "bare", "--url", prod)
	if list := must("context", "list"); !strings.Contains(list, "prod.key") || strings.Contains(list, "secret") {
		t.Errorf("the list: %s", list)
	}
	dir := strings.TrimPrefix(home, "XDG_CONFIG_HOME=")
	if info, err := os.Stat(filepath.Join(dir, "innkeeper", "contexts.json")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file: %v, %v", info, err)
	}
	for _, c := range []struct {
		selected string
		environ  []string
		args     []string
		want     string
	}{
		{"", []string{"INNKEEPER_URL=" + local}, nil, "local demo.root"}, // the key of a development cluster
		{"", []string{"INNKEEPER_URL=" + local, "INNKEEPER_KEY=env.key:s"}, nil, "local env.key"},
		{"", nil, []string{"--context", "prod"}, "prod prod.key"},
		{"", []string{"INNKEEPER_CONTEXT=prod"}, nil, "prod prod.key"},
		{"", []string{"INNKEEPER_URL=" + local, "INNKEEPER_KEY=env.key:s"}, []string{"--context", "prod"}, "prod prod.key"},
		{"", []string{"INNKEEPER_KEY=env.key:s"}, []string{"--context", "bare"}, "prod env.key"},
		{"", nil, []string{"--context", "prod", "--key", "flag.key:s"}, "prod flag.key"},
		{"prod", nil, nil, "prod prod.key"},
		{"prod", []string{"INNKEEPER_KEY=env.key:s"}, nil, "prod env.key"},
		{"prod", nil, []string{"--url", local}, "local demo.root"},
		{"prod", []string{"INNKEEPER_URL=" + local}, nil, "local demo.root"},
	} {
		must(append([]string{"context", "use"}, strings.Fields(c.selected)...)...)
		asked = ""
		begin(t, append(c.environ, home), nil, append([]string{"stats"}, c.args...)...).done()
		if asked != c.want {
			t.Errorf("selected %q, %q %q: asked %q, want %q", c.selected, c.environ, c.args, asked, c.want)
		}
	}
	must("context", "use", "prod")
	for _, c := range []struct{ environ, args []string }{
		{nil, []string{"cluster", "status"}},
		{[]string{"INNKEEPER_CONTEXT=prod"}, []string{"cluster", "status"}},
		{[]string{"INNKEEPER_ADMIN=" + local}, []string{"drain", "n1", "--context", "prod"}},
	} {
		asked = ""
		b := begin(t, append(c.environ, home), nil, c.args...)
		if b.exit() != terminal.ExitUsage || asked != "" || !strings.Contains(b.err.String(), "context add prod --admin") {
			t.Errorf("%q %q with a context without an admin address: asked %q; %s", c.environ, c.args, asked, b.err.String())
		}
	}
	must("context", "remove", "prod")
	for _, args := range [][]string{{"stats", "--context", "prod"}, {"context", "use", "prod"}, {"context", "remove", "prod"}} {
		if b := begin(t, []string{home}, nil, args...); b.exit() != terminal.ExitUsage || !strings.Contains(b.err.String(), "there are bare") {
			t.Errorf("%q: %s", args, b.err.String())
		}
	}
	for _, args := range [][]string{{"x"}, {"x", "--key", "nonsense"}, {"x", "--url", "ftp://x"}} {
		if b := begin(t, []string{home}, nil, append([]string{"context", "add"}, args...)...); b.exit() != terminal.ExitUsage {
			t.Errorf("add %q: %s", args, b.err.String())
		}
	}
}

func TestHarmless(t *testing.T) {
	t.Parallel()
	if got, want := terminal.EscapeLines("a b\n\x1b]0;title\a\u009b2J\u202e"), `a b`+"\n"+`\x1b]0;title\a\u009b2J\u202e`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNamesCannotControlTheTerminal(t *testing.T) {
	t.Parallel()
	const name = "a\u009b2J\x7f\u202e"
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.serve(t).ready(s)
	output := func(args ...string) string {
		text := begin(t, s.reach(), nil, args...).done()
		if strings.ContainsAny(text, "\u009b\x7f\u202e\x1b") {
			t.Errorf("%q prints %q", args, text)
		}
		return text
	}
	capability, _ := json.Marshal(map[string][]string{name: {"publish"}})
	output("apps", "create", "shop", "--name", name+"\x1b[2J")
	output("keys", "create", "shop", "--id", "web", "--capability", string(capability))
	for _, args := range [][]string{{"keys", "list", "shop"}, {"apps", "list"}, {"apps", "list", "--json"}, {"usage", "--csv"}} {
		if text := output(args...); !strings.Contains(text, `a\u009b2J`) {
			t.Errorf("%q lacks the name: %s", args, text)
		}
	}
	var keys []struct{ Capability map[string][]string }
	if err := json.Unmarshal([]byte(output("keys", "list", "shop", "--json")), &keys); err != nil || len(keys) != 1 || keys[0].Capability[name] == nil {
		t.Errorf("the JSON has the value %q: %v", keys, err)
	}
}
