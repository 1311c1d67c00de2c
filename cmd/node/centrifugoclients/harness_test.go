package centrifugoclients

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"github.com/golang-jwt/jwt/v5"

	"innkeeper/cluster/memnet"
	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
	"innkeeper/raftstore"
)

const (
	nodeAddr    = "10.0.0.1:8000"
	backendAddr = "10.0.0.2:9000"
	secret      = "token-secret"
	ablyKey     = "demo.root:secret"
	patience    = 5 * time.Minute // of fake time
)

// world is one node with its clients and its backend.
type world struct {
	*testing.T
	web     *http.Client
	backend *http.ServeMux
}

// run tests a node with the given Centrifugo settings, to which it adds the token secret and the API key.
func run(t *testing.T, settings string, test func(*world), rules ...config.Rule) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // in fake time, for net/http to finish closing its connections
		network := memnet.New(1)
		defer network.Close()
		clients := network.Host("10.0.0.2")
		dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return clients.Dial(ctx, addr) }
		w := &world{t, &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}, http.NewServeMux()}
		listener, err := clients.Listen(backendAddr)
		w.must(err)
		backend := &http.Server{Handler: w.backend}
		go backend.Serve(listener)
		defer backend.Close()

		began, cfg := time.Now(), w.config(settings)
		cfg.Apps[0].Rules = rules
		n, err := node.New(node.Options{
			Config: cfg, Net: network.Host("10.0.0.1"), Disk: raftstore.NewMemDisk(),
			Boottime: func() time.Duration { return time.Since(began) },
		})
		w.must(err)
		ended := make(chan error, 1)
		go func() { ended <- n.Run(t.Context()) }()
		defer func() {
			n.Kill()
			if err := <-ended; t.Failed() {
				t.Logf("the node exited with: %v", err)
			}
		}()
		for n.Ready() != nil {
			if time.Since(began) > patience {
				t.Fatalf("the node is not ready: %v", n.Ready())
			}
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(5 * time.Second) // the cluster of one adopts the newest feature level
		test(w)
	})
}

func (w *world) config(settings string) config.Config {
	var section map[string]any
	w.must(json.Unmarshal([]byte(settings), &section))
	below := func(m map[string]any, key string) map[string]any {
		if m[key] == nil {
			m[key] = map[string]any{}
		}
		return m[key].(map[string]any)
	}
	below(below(section, "client"), "token")["hmac_secret_key"] = secret
	below(section, "http_api")["key"] = "api-key"
	c := config.Default()
	c.Node.DataDir = w.TempDir()
	c.Node.Listen, c.Node.AdminListen, c.Node.ClusterListen, c.Node.GossipListen = nodeAddr, "10.0.0.1:8001", "10.0.0.1:8002", "10.0.0.1:8003"
	c.Cluster.Partitions = 8
	c.Apps = []config.App{{ID: "demo", Centrifugo: section, Keys: []config.Key{
		{Key: ablyKey, Capability: map[string][]string{"*": {"publish", "subscribe", "presence", "history", "channel-metadata"}}},
	}}}
	return c
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// token signs claims, which are formatted like fmt.Sprintf.
func (w *world) token(format string, args ...any) string {
	var claims jwt.MapClaims
	w.must(json.Unmarshal(fmt.Appendf(nil, format, args...), &claims))
	text, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString([]byte(secret))
	w.must(err)
	return text
}

func inSeconds(n int64) int64 { return time.Now().Unix() + n }

// request sends an HTTP request to the node. headers are pairs of name and value.
func (w *world) request(method, path, body string, headers ...string) *http.Response {
	w.Helper()
	r, err := http.NewRequestWithContext(w.Context(), method, "http://"+nodeAddr+path, strings.NewReader(body))
	w.must(err)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	response, err := w.web.Do(r)
	w.must(err)
	w.Cleanup(func() { response.Body.Close() })
	return response
}

func (w *world) body(r *http.Response) string {
	w.Helper()
	b, err := io.ReadAll(r.Body)
	w.must(err)
	return string(b)
}

// api calls the server API, which must succeed.
func (w *world) api(method, format string, args ...any) string {
	w.Helper()
	r := w.request(http.MethodPost, "/api/"+method, fmt.Sprintf(format, args...), "X-API-Key", "api-key")
	text := w.body(r)
	if r.StatusCode != http.StatusOK || strings.Contains(text, `"error"`) {
		w.Fatalf("%s: %s %s", method, r.Status, text)
	}
	return text
}

// answer makes the backend answer a path, and returns the bodies of the requests.
func (w *world) answer(path string, response func() string) <-chan string {
	requests := make(chan string, 100)
	w.backend.HandleFunc(path, func(rw http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		requests <- string(b)
		io.WriteString(rw, response())
	})
	return requests
}

// client is a connection in JSON. A close appears among its messages as {"close":CODE}.
type client struct {
	*world
	socket   *websocket.Conn
	messages chan string
	id       string
	epoch    string // the latest that the client has seen
}

func (w *world) dial(path string) *client { return w.dialWith(path, true) }

func (w *world) dialWith(path string, pong bool) *client {
	w.Helper()
	socket, _, err := websocket.Dial(w.Context(), "ws://"+nodeAddr+path, &websocket.DialOptions{HTTPClient: w.web})
	w.must(err)
	w.Cleanup(func() { socket.CloseNow() })
	socket.SetReadLimit(-1)
	c := &client{world: w, socket: socket, messages: make(chan string, 1000)}
	go func() {
		for {
			_, b, err := socket.Read(w.Context())
			if err != nil {
				closed, _ := errors.AsType[websocket.CloseError](err)
				c.messages <- fmt.Sprintf(`{"close":%d}`, closed.Code)
				return
			}
			for line := range strings.SplitSeq(string(b), "\n") {
				if line == "{}" && pong {
					socket.Write(w.Context(), websocket.MessageText, []byte(line))
				} else {
					c.messages <- line
				}
			}
		}
	}()
	return c
}

// connect connects with a token that has the given claims.
func (w *world) connect(format string, args ...any) *client {
	w.Helper()
	c := w.dial("/connection/websocket")
	c.send(`{"id":1,"connect":{"token":%q}}`, w.token(format, args...))
	c.expectText(`"connect":`)
	return c
}

func (c *client) send(format string, args ...any) *client {
	c.Helper()
	c.must(c.socket.Write(c.Context(), websocket.MessageText, fmt.Appendf(nil, format, args...)))
	return c
}

var (
	uuids  = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	epochs = regexp.MustCompile(`"epoch":"([^"]+)"`)
	noise  = regexp.MustCompile(`"version":"[^"]*",`)
)

func (c *client) next() string {
	c.Helper()
	select {
	case m := <-c.messages:
		if c.id == "" {
			c.id = uuids.FindString(m)
		}
		if match := epochs.FindStringSubmatch(m); match != nil {
			c.epoch = match[1]
		}
		return m
	case <-time.After(patience):
		c.Fatal("no message arrived")
		return ""
	}
}

// canonical decodes a message, with client IDs replaced by ID and epochs by E.
func canonical(text string) (value any) {
	text = noise.ReplaceAllString(epochs.ReplaceAllString(uuids.ReplaceAllString(text, "ID"), `"epoch":"E"`), "")
	if json.Unmarshal([]byte(text), &value) != nil {
		return text
	}
	return value
}

// expect compares the next messages with want, in any order.
func (c *client) expect(want ...string) *client {
	c.Helper()
next:
	for len(want) > 0 {
		got := c.next()
		for i := range want {
			if reflect.DeepEqual(canonical(got), canonical(want[i])) {
				want = append(want[:i:i], want[i+1:]...)
				continue next
			}
		}
		c.Fatalf("\n got %s\nwant %s", got, strings.Join(want, "\n  or "))
	}
	return c
}

func (c *client) expectText(parts ...string) string {
	c.Helper()
	got := c.next()
	contains(c.T, got, parts...)
	return got
}

func contains(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Fatalf("got %s, want it to contain %s", got, part)
		}
	}
}

// call sends a command and expects a result. Both are the JSON values below the method's name.
func (c *client) call(method, request, result string) *client {
	c.Helper()
	return c.send(`{"id":7,%q:%s}`, method, request).expect(fmt.Sprintf(`{"id":7,%q:%s}`, method, result))
}

// refused sends a command and expects an error reply, or for codes from 3000 up a close.
func (c *client) refused(method, request string, code int) {
	c.Helper()
	if c.send(`{"id":7,%q:%s}`, method, request); code >= 3000 {
		c.expectClose(code)
	} else {
		c.expectText(fmt.Sprintf(`{"id":7,"error":{"code":%d,`, code))
	}
}

func (c *client) expectClose(code int) {
	c.Helper()
	c.expect(fmt.Sprintf(`{"close":%d}`, code))
}

// quiet lets fake time pass, in which nothing may arrive.
func (c *client) quiet(d time.Duration) {
	c.Helper()
	select {
	case m := <-c.messages:
		c.Fatalf("unexpected message %s", m)
	case <-time.After(d):
	}
}
