package sharedrules

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cmd/internal/testkit/memnet"
	"innkeeper/cmd/node"
	"innkeeper/cmd/node/config"
	"innkeeper/raftstore"
)

const (
	backendAddr = "10.0.1.1:9000"
	patience    = time.Minute // of fake time, like all durations here
	// spread is long enough for a change to reach all nodes and their clients.
	spread = 3 * time.Second
)

// cluster is some nodes and a backend.
type cluster struct {
	t       *testing.T
	network *memnet.Network
	nodes   []*node.Node
	backend *http.ServeMux
	log     lockedText
	hosts   atomic.Int32
	tasks   sync.WaitGroup
}

type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lockedText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func nodeIP(i int) string { return fmt.Sprint("10.0.0.", i+1) }

// run starts a cluster, calls test, and waits for the tasks that it has started. configure may be nil.
func run(t *testing.T, size int, configure func(*config.Config), test func(*cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // for net/http to finish closing its connections
		c := &cluster{t: t, network: memnet.New(1), backend: http.NewServeMux()}
		defer c.network.Close()
		listener, err := c.network.Host("10.0.1.1").Listen(backendAddr)
		if err != nil {
			t.Fatal(err)
		}
		backend := &http.Server{Handler: c.backend}
		go backend.Serve(listener)
		defer backend.Close()

		began := time.Now()
		var running sync.WaitGroup
		defer running.Wait()
		for i := range size {
			cfg := nodeConfig(t, i, size)
			if configure != nil {
				configure(&cfg)
			}
			n, err := node.New(node.Options{
				Config: cfg, Net: c.network.Host(nodeIP(i)), Disk: raftstore.NewMemDisk(), TrustAdmin: true,
				Boottime: func() time.Duration { return time.Since(began) },
				Logger:   slog.New(slog.NewTextHandler(&c.log, &slog.HandlerOptions{Level: slog.LevelWarn})),
			})
			if err != nil {
				t.Fatal(err)
			}
			c.nodes = append(c.nodes, n)
			running.Go(func() { n.Run(t.Context()) })
			defer n.Kill()
		}
		for _, n := range c.nodes {
			for ; n.Ready() != nil; time.Sleep(100 * time.Millisecond) {
				if time.Since(began) > patience {
					t.Fatalf("a node is not ready: %v", n.Ready())
				}
			}
		}
		time.Sleep(5 * time.Second) // the cluster adopts the newest feature level
		test(c)
		c.tasks.Wait()
	})
}

func nodeConfig(t *testing.T, i, size int) config.Config {
	c, ip := config.Default(), nodeIP(i)
	c.Node.DataDir = t.TempDir()
	c.Node.Listen, c.Node.AdminListen, c.Node.ClusterListen, c.Node.GossipListen = ip+":8000", ip+":8001", ip+":8002", ip+":8003"
	c.Node.Centrifugo.GRPCListen = ip + ":8004"
	c.Cluster.Partitions = 8
	if size > 1 {
		c.Node.BootstrapExpect, c.Node.Join = size, []string{nodeIP(0) + ":8003"}
	}
	c.Apps = []config.App{{ID: "demo", Keys: []config.Key{{Key: "demo.root:secret", Capability: map[string][]string{"*": {"*"}}}}}}
	return c
}

// app is an app that serves all dialects, and an address from which it is used. Its methods may be called only from its task.
type app struct {
	*cluster
	ctx  context.Context
	name string // for messages
	id   string // also its Pusher key, and its path prefix for Centrifugo
	key  string // for Ably
	node int    // the one that clients use
	host *memnet.Host
	web  *http.Client
	// secret is what clients and backends present to Centrifugo and Pusher. It is valid if it equals id + "-secret".
	secret string
}

// task runs f concurrently, with an app that does not exist yet.
func (c *cluster) task(name string, f func(*app)) {
	n := c.hosts.Add(1)
	c.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(c.t.Context(), 10*patience)
		defer cancel()
		a := &app{cluster: c, ctx: ctx, name: name, id: fmt.Sprint("app", n), host: c.network.Host(fmt.Sprint("10.0.2.", n))}
		a.secret = a.id + "-secret"
		dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return a.host.Dial(ctx, addr) }
		a.web = &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
		f(a)
	})
}

// fatalf fails the test and ends the task.
func (a *app) fatalf(format string, args ...any) {
	a.t.Helper()
	a.t.Errorf("%s: %s", a.name, fmt.Sprintf(format, args...))
	runtime.Goexit()
}

func (a *app) must(err error) {
	if a.t.Helper(); err != nil {
		a.fatalf("%v", err)
	}
}

func (a *app) expect(got string, parts ...string) {
	a.t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			a.fatalf("got %.1000s, want it to contain %s", got, part)
		}
	}
}

// refused expects an error that contains the parts.
func (a *app) refused(err error, parts ...string) {
	if a.t.Helper(); err == nil {
		a.fatalf("accepted, want a refusal with %q", parts)
	}
	a.expect(err.Error(), parts...)
}

func (a *app) url(path string) string { return "http://" + nodeIP(a.node) + ":8000" + path }

// request returns the body of a response, or an error with its status. header holds pairs of name and value.
func (a *app) request(method, url, body string, header ...string) (io.ReadCloser, error) {
	r, err := http.NewRequestWithContext(a.ctx, method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	response, err := a.web.Do(r)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= 300 {
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		return nil, fmt.Errorf("status %d: %s", response.StatusCode, text)
	}
	return response.Body, nil
}

// call is request for a short response.
func (a *app) call(method, url, body string, header ...string) (string, error) {
	r, err := a.request(method, url, body, header...)
	if err != nil {
		return "", err
	}
	defer r.Close()
	text, err := io.ReadAll(r)
	return string(text), err
}

// admin calls the admin listener of the first node.
func (a *app) admin(method, path, body string) (string, error) {
	return a.call(method, "http://"+nodeIP(0)+":8001"+path, body)
}

// change calls the control API below the app's path, which must succeed.
func (a *app) change(method, path, body string) string {
	a.t.Helper()
	answer, err := a.admin(method, "/v1/apps/"+a.id+path, body)
	a.must(err)
	return answer
}

func (a *app) createKey(capability string) string {
	a.t.Helper()
	var created struct{ Key string }
	a.must(json.Unmarshal([]byte(a.change("POST", "/keys", `{"revocableTokens":true,"capability":`+capability+`}`)), &created))
	return created.Key
}

// create creates the app with a key that allows everything, and without further dialects.
func (a *app) create() *app {
	a.t.Helper()
	_, err := a.admin("POST", "/v1/accounts/default/apps", `{"id":"`+a.id+`"}`)
	a.must(err)
	a.key = a.createKey(`{"*":["*"]}`)
	return a
}

// pusherSettings returns the app's Pusher section. more starts with a comma, or is empty.
func (a *app) pusherSettings(more string) string {
	return fmt.Sprintf(`{"app_id":"1","key":%q,"secret":%q,"client_events":true%s}`, a.id, a.secret, more)
}

// centrifugoSettings returns the app's Centrifugo section, which enables all transports.
func (a *app) centrifugoSettings(channel string) string {
	const on = `{"enabled":true}`
	return fmt.Sprintf(`{"path_prefix":"/%[1]s","client":{"token":{"hmac_secret_key":%[2]q},"ping_interval":"1h"},
		"http_api":{"key":%[2]q},"grpc_api":{"enabled":true,"key":%[2]q},"channel":%[3]s,
		"sse":%[4]s,"http_stream":%[4]s,"uni_sse":%[4]s,"uni_http_stream":%[4]s,"uni_websocket":%[4]s}`, a.id, a.secret, channel, on)
}

const openToClients = `"allow_subscribe_for_client":true,"allow_publish_for_client":true`

// createWithAllDialects creates an app whose channels "private:…" and "presence:…" are available to the clients of all dialects.
func (a *app) createWithAllDialects() *app {
	a.t.Helper()
	a.create()
	a.change("PUT", "/dialects/pusher", a.pusherSettings(""))
	a.change("PUT", "/dialects/centrifugo", a.centrifugoSettings(`{"without_namespace":{`+openToClients+`},
		"namespaces":[{"name":"private",`+openToClients+`},{"name":"presence","presence":true,`+openToClients+`}]}`))
	return a
}

// on returns the app as it is used through another node.
func (a *app) on(node int) *app {
	other := *a
	other.node = node
	return &other
}
