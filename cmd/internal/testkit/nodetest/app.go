package nodetest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"innkeeper/cluster/memnet"
)

// App is one tenant, and an address from which its clients and its backend connect. Use it only on the goroutine that it was made for.
// Copy it to act with other credentials.
type App struct {
	*Cluster
	// Context ends with the app's task or test, and closes its connections.
	Context context.Context
	// ID is also the app's Pusher key, and its path prefix for Centrifugo.
	ID string
	// Key is the Ably key.
	Key string
	// Secret is what clients and backends present to Centrifugo and Pusher. Create makes it valid.
	Secret string
	Host   *memnet.Host
	HTTP   *http.Client

	name  string // for messages
	node  int    // the one that clients use
	abort func() // ends the goroutine after a failure
}

// App returns an app with a new ID, for use on the test's goroutine. The app does not exist until Create.
func (c *Cluster) App() *App { return c.newApp(c.T.Context(), "", c.T.FailNow) }

// Demo returns the app that the nodes have in their configuration, for use on the test's goroutine.
func (c *Cluster) Demo() *App {
	a := c.App()
	a.name, a.ID, a.Key, a.Secret = "demo", "demo", DemoKey, "demo-secret"
	return a
}

// Go runs a task concurrently, with an app that does not exist yet. A failure ends only that task.
func (c *Cluster) Go(name string, task func(*App)) {
	ctx, cancel := context.WithTimeout(c.T.Context(), 10*Patience)
	a := c.newApp(ctx, name, runtime.Goexit)
	c.tasks.Go(func() {
		defer cancel()
		task(a)
	})
}

// Outside returns an app for the nodes of another harness, such as the simulator. web must reach them at NodeIP, with the ports of this
// package. The caller sets the credentials. A failure ends the calling goroutine.
func Outside(ctx context.Context, t *testing.T, web *http.Client) *App {
	return &App{Cluster: &Cluster{T: t, options: Options{Nodes: math.MaxInt}}, Context: ctx, HTTP: web, name: "client", abort: runtime.Goexit}
}

func (c *Cluster) newApp(ctx context.Context, name string, abort func()) *App {
	n := c.apps.Add(1)
	id, host := fmt.Sprint("app", n), c.Network.Host(fmt.Sprintf("10.%d.%d.%d", n>>15, 2+n>>8&127, n&255))
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return host.Dial(ctx, addr) }
	return &App{
		Cluster: c, Context: ctx, ID: id, Secret: id + "-secret", Host: host, name: cmp.Or(name, id), abort: abort,
		HTTP: &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}},
	}
}

// Fatalf fails the test and ends the app's goroutine.
func (a *App) Fatalf(format string, args ...any) {
	a.T.Helper()
	a.T.Errorf("%s: %s", a.name, fmt.Sprintf(format, args...))
	a.abort()
}

// Eventually waits until check returns nil, and fails the test with the last error after Patience.
func (a *App) Eventually(what string, check func() error) {
	a.T.Helper()
	if err := poll(check); err != nil {
		a.Fatalf("waiting until %s: %v", what, err)
	}
}

// Must fails the test if err is not nil.
func (a *App) Must(err error) {
	if a.T.Helper(); err != nil {
		a.Fatalf("%v", err)
	}
}

// Expect fails the test unless got contains all the parts.
func (a *App) Expect(got string, parts ...string) {
	a.T.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			a.Fatalf("got %.1000s, want it to contain %s", got, part)
		}
	}
}

// Refused expects an error that contains the parts.
func (a *App) Refused(err error, parts ...string) {
	if a.T.Helper(); err == nil {
		a.Fatalf("accepted, want a refusal with %q", parts)
	}
	a.Expect(err.Error(), parts...)
}

// URL returns the address of a path on the client listener.
func (a *App) URL(path string) string { return "http://" + NodeIP(a.node) + ClientPort + path }

// Do sends a request with only the given header, which holds pairs of name and value. It returns the response whatever its status.
func (a *App) Do(method, url, body string, header ...string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(a.Context, method, url, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	return a.HTTP.Do(r)
}

// Request is Do for JSON. It returns the body of the response, or an error with its status.
func (a *App) Request(method, url, body string, header ...string) (io.ReadCloser, error) {
	response, err := a.Do(method, url, body, append([]string{"Content-Type", "application/json"}, header...)...)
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

// Call is Request for a short response.
func (a *App) Call(method, url, body string, header ...string) (string, error) {
	r, err := a.Request(method, url, body, header...)
	if err != nil {
		return "", err
	}
	defer r.Close()
	text, err := io.ReadAll(r)
	return string(text), err
}

// Admin calls the admin listener of the node that the app uses. For a gateway node, it calls the first core node.
func (a *App) Admin(method, path, body string) (string, error) {
	core := a.node
	if core >= a.options.Nodes {
		core = 0
	}
	return a.Call(method, "http://"+NodeIP(core)+AdminPort+path, body)
}

// Change calls the control API below the app's path, which must succeed.
func (a *App) Change(method, path, body string) string {
	a.T.Helper()
	answer, err := a.Admin(method, "/v1/apps/"+a.ID+path, body)
	a.Must(err)
	return answer
}

// On returns the app as it is used through another node.
func (a *App) On(node int) *App {
	other := *a
	other.node = node
	return &other
}

// AwaitStatus waits until the cluster's status contains a text, or until it does not, and returns the status.
func (a *App) AwaitStatus(text string, present bool) (status string) {
	a.T.Helper()
	a.Eventually(fmt.Sprintf("the presence of %q in the status is %v", text, present), func() (err error) {
		if status, err = a.Admin("GET", "/cluster?health=true", ""); err == nil && strings.Contains(status, text) != present {
			err = fmt.Errorf("the status is %s", status)
		}
		return err
	})
	return status
}
