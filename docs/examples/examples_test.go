//go:build integration

// Package examples tries the programs below this directory as its pages say: with one command each.
package examples

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

const (
	patience      = 60 * time.Second
	startPatience = 5 * time.Minute // an example may have to download packages or compile first
)

// program builds innkeeper once for all tests.
var program = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("", "innkeeper-examples-")
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "innkeeper")
	out, err := exec.Command("go", "build", "-o", path, "../../cmd/innkeeper").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("go build: %w\n%s", err, out)
	}
	return path, nil
})

func TestMain(m *testing.M) {
	if signal.Ignored(os.Interrupt) { // as in a background job; the examples would inherit that, and never stop
		signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	}
	code := m.Run()
	if path, err := program(); err == nil {
		os.RemoveAll(filepath.Dir(path))
	}
	os.Exit(code)
}

// example is a program of a page while it runs.
type example struct {
	t                *testing.T
	broker, receiver string // addresses
	lines            chan string
	seen             []string
}

// run starts the script of an example on free ports, until the test ends.
func run(t *testing.T, needs, dir string, args ...string) *example {
	t.Helper()
	for _, tool := range []string{"bash", "curl", needs} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	innkeeper, err := program()
	if err != nil {
		t.Fatal(err)
	}
	e := &example{t: t, broker: free(t), receiver: free(t)}
	_, port, _ := net.SplitHostPort(e.receiver)
	cmd := exec.Command("./run", args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "INNKEEPER="+innkeeper, "PORT="+port, "LISTEN="+e.broker, "ADMIN="+free(t), "BASE="+strconv.Itoa(base(t)))
	if needs == "python3" {
		cmd.Env = append(cmd.Env, "PYTHON="+pythonWithAiohttp(t))
	}
	e.start(cmd)
	e.until("ready")
	return e
}

// pythonWithAiohttp installs the Python library's dependency if necessary, and returns the interpreter.
func pythonWithAiohttp(t *testing.T) string {
	t.Helper()
	cmd := exec.Command("../../scripts/python-tools")
	cmd.Stderr = os.Stderr
	dir, err := cmd.Output()
	if err != nil {
		t.Fatalf("scripts/python-tools: %v", err)
	}
	return filepath.Join(strings.TrimSpace(string(dir)), "python3")
}

// start starts the program of an example, until the test ends.
func (e *example) start(cmd *exec.Cmd) {
	t := e.t
	t.Helper()
	e.lines = make(chan string, 1000)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = in, in
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	in.Close()
	go func() {
		defer close(e.lines)
		for s := bufio.NewScanner(out); s.Scan(); {
			e.lines <- s.Text()
		}
	}()
	t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) // as Ctrl-C does
		for line := range e.lines {
			e.seen = append(e.seen, line)
		}
		cmd.Wait()
		if t.Failed() {
			t.Log(strings.Join(e.seen, "\n"))
		}
	})
}

// firstPort and the 10,000 behind it are left alone by the tests of other packages, which run at the same time and take ports from 20000 up.
const firstPort = 10000

var given sync.Map // reserved addresses

// reserve reports whether an address is unused, and keeps other examples from getting it.
func reserve(address string) bool {
	if _, taken := given.LoadOrStore(address, true); taken {
		return false
	}
	l, err := net.Listen("tcp", address)
	return err == nil && l.Close() == nil
}

// free is an address that nobody uses. It stays below the ports that systems give to outgoing connections: one of those could
// be taken before the program listens.
func free(t *testing.T) string {
	t.Helper()
	for range 100 {
		if address := fmt.Sprintf("127.0.0.1:%d", firstPort+rand.IntN(10000)); reserve(address) {
			return address
		}
	}
	t.Fatal("no free port")
	return ""
}

// base is a port behind which those of three nodes are free.
func base(t *testing.T) int {
	t.Helper()
search:
	for range 100 {
		first := firstPort + rand.IntN(9000)
		for _, of := range []int{0, 100, 200, 300} {
			for i := 1; i <= 3; i++ {
				if !reserve(fmt.Sprintf("127.0.0.1:%d", first+of+i)) {
					continue search
				}
			}
		}
		return first
	}
	t.Fatal("no free ports")
	return 0
}

// until waits for a line of the program.
func (e *example) until(want string) {
	e.t.Helper()
	e.untilMatch("^" + regexp.QuoteMeta(want) + "$")
}

// untilMatch waits for a line that matches a pattern.
func (e *example) untilMatch(want string) {
	e.t.Helper()
	pattern := regexp.MustCompile(want)
	patience := patience
	if want == "^ready$" {
		patience = startPatience
	}
	late := time.After(patience)
	for {
		select {
		case line, ok := <-e.lines:
			if !ok {
				e.t.Fatalf("the example ended before it said %q", want)
			}
			e.seen = append(e.seen, line)
			if pattern.MatchString(line) {
				return
			}
		case <-late:
			e.t.Fatalf("the example did not say %q in %v", want, patience)
		}
	}
}

// message is what a subscriber hears.
type message struct {
	Name, Data string
}

// watch subscribes to an event stream and hands on its messages until enough says so. Then the subscriber leaves.
func watch(t *testing.T, address string, enough func(message) bool) {
	t.Helper()
	answer := get(t, address)
	defer answer.Close()
	for s := bufio.NewScanner(answer); s.Scan(); {
		if data, ok := strings.CutPrefix(s.Text(), "data: "); ok {
			var m message
			if err := json.Unmarshal([]byte(data), &m); err != nil {
				t.Fatalf("%v: %s", err, data)
			}
			if enough(m) {
				return
			}
		}
	}
	t.Fatal("the stream ended early")
}

func get(t *testing.T, address string) io.ReadCloser {
	t.Helper()
	client := http.Client{Timeout: patience}
	answer, err := client.Get(address)
	if err != nil {
		t.Fatal(err)
	}
	if answer.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(answer.Body)
		t.Fatalf("%s: %s: %s", address, answer.Status, text)
	}
	return answer.Body
}

func TestWebhook(t *testing.T) {
	for name, needs := range map[string]string{"node": "node", "python": "python3", "go": "go"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := run(t, needs, "webhook", name)
			forged, err := http.Post("http://"+e.receiver, "application/json", strings.NewReader(`{"events":[{"seq":99,"type":"occupied","channel":"clock:forged"}]}`))
			if err != nil {
				t.Fatal(err)
			}
			forged.Body.Close()
			if forged.StatusCode != http.StatusUnauthorized {
				t.Errorf("a request without a signature got %s, want 401", forged.Status)
			}
			watch(t, "http://"+e.broker+"/sse?v=1.2&channels=clock:berlin&key=demo.root:secret", func(m message) bool { return m.Name == "time" })
			e.until("started clock:berlin")
			e.until("stopped clock:berlin")
			if text := strings.Join(e.seen, "\n"); strings.Contains(text, "forged") {
				t.Error("the receiver believed a request without a signature")
			}
		})
	}
}

// TestWorker has two copies of the worker share a channel: one of them starts it, and stops it when its subscriber has left.
func TestWorker(t *testing.T) {
	for name, needs := range map[string]string{"node": "node", "python": "python3", "go": "go"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := run(t, needs, "worker", name)
			for range 2 { // the second assignment begins only if the first was released
				watch(t, "http://"+e.broker+"/sse?v=1.2&channels=clock:berlin&key=demo.root:secret", func(m message) bool { return m.Name == "time" })
				e.until("stopped clock:berlin")
			}
			if starts := strings.Count(strings.Join(e.seen, "\n"), "started clock:berlin"); starts != 2 {
				t.Errorf("the channel was occupied twice, and started %d times", starts)
			}
		})
	}
}

// TestCluster kills a node as the script says. What was published before is still there, and publishing goes on.
func TestCluster(t *testing.T) {
	t.Parallel()
	e := run(t, "bash", "cluster")
	nodes := regexp.MustCompile(`node \d  clients (\S+) .* kill -9 (\d+)`).FindAllStringSubmatch(strings.Join(e.seen, "\n"), -1)
	if len(nodes) != 3 {
		t.Fatalf("the script shows %d nodes, want 3", len(nodes))
	}
	signIn := regexp.MustCompile(`(?m)^ +(\S+) dashboard --admin (\S+)$`).FindStringSubmatch(strings.Join(e.seen, "\n"))
	if signIn == nil {
		t.Fatal("the script does not show how to sign in to the dashboard")
	}
	if link, err := exec.Command(signIn[1], "dashboard", "--admin", signIn[2]).CombinedOutput(); err != nil || !strings.Contains(string(link), "#ticket=") {
		t.Errorf("the command for the dashboard: %v: %s", err, link)
	}
	const messages = "/channels/hello/messages?key=demo.root:secret"
	publish := func(text string) {
		t.Helper()
		client := http.Client{Timeout: patience}
		answer, err := client.Post(nodes[2][1]+messages, "application/json", strings.NewReader(`{"data":"`+text+`"}`))
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		if answer.StatusCode != http.StatusCreated {
			body, _ := io.ReadAll(answer.Body)
			t.Fatalf("publish %s: %s: %s", text, answer.Status, body)
		}
	}
	publish("before")
	pid, _ := strconv.Atoi(nodes[0][2])
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	publish("after")
	var kept []message
	read(t, nodes[1][1]+messages, &kept)
	if len(kept) != 2 || kept[0].Data != "after" || kept[1].Data != "before" {
		t.Errorf("another node has %v, want after and before", kept)
	}
}

// TestTokenOfThePage has the program in docs/clients/connect.md sign a token, and a node judge it.
func TestTokenOfThePage(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../clients/connect.md")
	if err != nil {
		t.Fatal(err)
	}
	program := regexp.MustCompile("(?s)```js\n(import \\{ createHmac.*?)```").FindSubmatch(page)
	if program == nil {
		t.Fatal("docs/clients/connect.md shows no program that signs tokens")
	}
	e := run(t, "node", "worker", "go") // only its node is used
	file := filepath.Join(t.TempDir(), "token.mjs")
	text := string(program[1]) + "process.stdout.write(token('alice', { 'chat:*': ['history'] }))\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("node", file)
	cmd.Env = append(os.Environ(), "BROKER_KEY=demo.root:secret")
	token, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	for channel, want := range map[string]int{"chat:a": http.StatusOK, "news": http.StatusUnauthorized} {
		answer, err := http.Get("http://" + e.broker + "/channels/" + channel + "/messages?accessToken=" + string(token))
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if answer.StatusCode != want {
			t.Errorf("history of %s: status %d, want %d", channel, answer.StatusCode, want)
		}
	}
}

func read(t *testing.T, address string, into any) {
	t.Helper()
	body := get(t, address)
	defer body.Close()
	if err := json.NewDecoder(body).Decode(into); err != nil {
		t.Fatal(err)
	}
}
