package failover

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/memnet"
)

// fakeNode answers with its name, and records the requests that reach it.
type fakeNode struct {
	name   string
	server *http.Server

	mu       sync.Mutex
	frozen   bool
	status   int
	requests []*url.URL
}

func (n *fakeNode) set(frozen bool, status int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.frozen, n.status = frozen, status
}

func (n *fakeNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	n.mu.Lock()
	frozen, status := n.frozen, n.status
	if r.URL.Path != readyPath {
		n.requests = append(n.requests, r.URL)
	}
	n.mu.Unlock()
	switch {
	case frozen:
		<-r.Context().Done()
	case r.Header.Get("Upgrade") != "":
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n%s\n", n.name)
		io.Copy(conn, conn)
	case r.URL.Path == "/sse":
		fmt.Fprintln(w, n.name)
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	default:
		w.WriteHeader(status)
		fmt.Fprintf(w, "%s%s\n", n.name, body)
	}
}

type fixture struct {
	t     *testing.T
	a, b  *fakeNode
	outer *http.Transport
}

func address(i int) string { return fmt.Sprintf("10.0.0.%d:80", i) }

func withProxy(t *testing.T, test func(f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		defer network.Close()
		listen := func(i int) net.Listener {
			l, err := network.Host(fmt.Sprint("10.0.0.", i)).Listen(address(i))
			if err != nil {
				t.Fatal(err)
			}
			return l
		}
		dial := func(ctx context.Context, _, to string) (net.Conn, error) {
			return network.Host("10.0.0.3").Dial(ctx, to)
		}
		f := &fixture{t: t, a: &fakeNode{name: "a", status: 200}, b: &fakeNode{name: "b", status: 200}, outer: &http.Transport{DialContext: dial}}
		for i, n := range []*fakeNode{f.a, f.b} {
			n.server = &http.Server{Handler: n}
			go n.server.Serve(listen(i + 1))
			defer n.server.Close()
		}
		inner := &http.Transport{DialContext: dial}
		defer inner.CloseIdleConnections()
		defer f.outer.CloseIdleConnections()
		p := NewProxy(listen(3), inner, []string{"http://" + address(1), "http://" + address(2)}, Clients{
			Trusted: func(r *http.Request) bool { return r.Header.Get("Authorization") == "job" }, MaxUntrusted: 8,
		})
		defer p.Close()
		test(f)
	})
}

// send returns the status, the first line of the response and the rest.
func (f *fixture) send(method, path, body string, header ...string) (int, string, *bufio.Reader) {
	f.t.Helper()
	r, _ := http.NewRequest(method, "http://"+address(3)+path, strings.NewReader(body))
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	response, err := f.outer.RoundTrip(r)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { response.Body.Close() })
	rest := bufio.NewReader(response.Body)
	line, _ := rest.ReadString('\n')
	return response.StatusCode, strings.TrimSpace(line), rest
}

func TestProxyKeepsTheRequestIntact(t *testing.T) {
	withProxy(t, func(f *fixture) {
		const path = "/channels/a%2F%2Fb%20c/presence?x=1;2&y=%2B"
		if _, line, _ := f.send("PUT", path, "body"); line != "abody" || f.a.requests[0].String() != path {
			t.Errorf("the response is %q, and the node received %v", line, f.a.requests)
		}
	})
}

func TestProxySendsAnyRequestPastADeadNode(t *testing.T) {
	withProxy(t, func(f *fixture) {
		synctest.Wait()
		f.a.server.Close()
		if _, line, _ := f.send("PATCH", "/x", "body"); line != "bbody" {
			t.Errorf("the response is %q", line)
		}
		f.b.server.Close()
		began := time.Now()
		if status, line, _ := f.send("GET", "/x", ""); status != 503 || !strings.Contains(line, "could not forward") || time.Since(began) > time.Second {
			t.Errorf("without nodes, the response is %d %s after %v", status, line, time.Since(began))
		}
	})
}

func TestProxyRepeatsOnlyIdempotentRequests(t *testing.T) {
	for _, c := range []struct {
		method, path, body string
		repeated, keyed    bool
	}{
		{"GET", "/channels/c/messages", "", true, false},
		{"POST", "/channels/c/messages", `{"data":"x"}`, true, true},
		{"POST", "/channels/c/messages?idempotencyKey=k", `{"data":"x"}`, true, true},
		{"POST", "/channels/c/messages", `[{"id":"i:0","data":"x"}]`, true, false},
		{"POST", "/channels/c/messages", `{"action":5,"serial":"s","data":"x"}`, false, false},
		{"PATCH", "/channels/c/messages/s", `{"action":5,"data":"x"}`, false, false},
	} {
		withProxy(t, func(f *fixture) {
			f.a.set(true, 0)
			began := time.Now()
			status, _, _ := f.send(c.method, c.path, c.body)
			if (status == 200) != c.repeated || (len(f.b.requests) == 1) != c.repeated || time.Since(began) > 4*time.Second {
				t.Fatalf("%+v: status %d after %v, and the second node received %v", c, status, time.Since(began), f.b.requests)
			}
			if first := f.a.requests[0]; len(first.Query()["idempotencyKey"]) == 1 != c.keyed || c.repeated && *first != *f.b.requests[0] {
				t.Errorf("%+v: the nodes received %v and %v", c, first, f.b.requests)
			}
		})
	}
}

func TestProxyClosesTheStreamsOfAFrozenNode(t *testing.T) {
	for path, header := range map[string][]string{"/sse": nil, "/": {"Connection", "Upgrade", "Upgrade", "websocket"}} {
		withProxy(t, func(f *fixture) {
			_, first, rest := f.send("GET", path, "", header...)
			closed := make(chan struct{})
			go func() { io.Copy(io.Discard, rest); close(closed) }()
			open := func() bool {
				time.Sleep(2 * (probeEvery + probeTimeout))
				select {
				case <-closed:
					return false
				default:
					return true
				}
			}
			f.a.set(true, 0)
			if f.b.set(true, 0); !open() {
				t.Errorf("%s was closed although no other node was ready", path)
			}
			f.a.set(false, 503)
			time.Sleep(time.Minute)
			if f.b.set(false, 200); !open() {
				t.Errorf("%s was closed although its node was only draining", path)
			}
			if f.a.set(true, 0); open() {
				t.Errorf("%s is still open on a frozen node", path)
			}
			if _, second, _ := f.send("GET", path, "", header...); first != "a" || second != "b" {
				t.Errorf("%s was served by %q and then %q", path, first, second)
			}
		})
	}
}

func TestTransportHedges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var attempts []*http.Request
		next := roundTripper(func(r *http.Request) (*http.Response, error) {
			mu.Lock()
			attempts = append(attempts, r)
			first, n := attempts[0], len(attempts)
			mu.Unlock()
			if n == 1 {
				<-r.Context().Done()
				return nil, r.Context().Err()
			}
			if first.Context().Err() != nil || *r.URL != *first.URL || !r.URL.Query().Has("idempotencyKey") {
				t.Errorf("attempt %d is %v, and the first is %v with %v", n, r.URL, first.URL, first.Context().Err())
			}
			return &http.Response{StatusCode: map[int]int{2: 502, 3: 201}[n], Body: r.Body}, nil
		})
		r, _ := http.NewRequest("POST", "http://lb/channels/c/messages", strings.NewReader(`{"data":"x"}`))
		response, err := Transport{next, time.Second}.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		if body, _ := io.ReadAll(response.Body); response.StatusCode != 201 || string(body) != `{"data":"x"}` {
			t.Errorf("the response is %d %s", response.StatusCode, body)
		}
	})
}

func TestProxyBuffersOnlyWithinItsBudgets(t *testing.T) {
	for _, c := range []struct {
		name, credential string
		stalled          int // bytes that a slow request without a job's token has announced
		size             int
		repeated         bool
	}{
		{"small", "", 0, 10, true},
		{"large", "", 0, untrustedBytes, false},
		{"large, from a job", "job", 0, untrustedBytes, true},
		{"behind a stalled request", "", untrustedBytes, 10, false},
		{"from a job, behind a stalled request", "job", untrustedBytes, 10, true},
	} {
		withProxy(t, func(f *fixture) {
			conn, _ := f.outer.DialContext(t.Context(), "tcp", address(3))
			defer time.Sleep(time.Second) // the server lingers after an incomplete request
			defer conn.Close()
			fmt.Fprintf(conn, "PUT /x HTTP/1.1\r\nHost: proxy\r\nContent-Length: %d\r\n\r\n", c.stalled)
			time.Sleep(probeEvery / 10) // a probe would move the proxy to the second node
			body := `{"data":"` + strings.Repeat("x", c.size) + `"}`
			f.a.set(false, 503)
			_, line, _ := f.send("POST", "/channels/c/messages", body, "Authorization", c.credential)
			if want := map[bool]string{false: "a", true: "b"}[c.repeated] + body; line != want {
				t.Errorf("%s: the response is %.20q with %d bytes, want %.20q with %d", c.name, line, len(line), want, len(want))
			}
		})
	}
}

func TestProxyStreamsPastADeadNode(t *testing.T) {
	withProxy(t, func(f *fixture) {
		synctest.Wait()
		f.a.server.Close()
		body := strings.Repeat("x", 2*unknownLengthBytes)
		r, _ := http.NewRequest("POST", "http://"+address(3), io.MultiReader(strings.NewReader(body))) // of unknown length
		response, err := f.outer.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if got, _ := io.ReadAll(response.Body); string(got) != "b"+body+"\n" {
			t.Errorf("the response is %.80q with %d bytes", got, len(got))
		}
	})
}

func TestProxyClosesTheOldestUntrustedConnection(t *testing.T) {
	withProxy(t, func(f *fixture) {
		open := func(credential string) *atomic.Bool {
			_, _, rest := f.send("GET", "/", "", "Connection", "Upgrade", "Upgrade", "websocket", "Authorization", credential)
			closed := new(atomic.Bool)
			go func() { io.Copy(io.Discard, rest); closed.Store(true) }()
			return closed
		}
		idle := func() net.Conn {
			conn, _ := f.outer.DialContext(t.Context(), "tcp", address(3))
			time.Sleep(time.Second)
			return conn
		}
		job, other := open("job"), open("")
		for range 20 { // connections that have ended do not count
			idle().Close()
			conn := idle()
			fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: proxy\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
			time.Sleep(time.Second)
			conn.Close()
		}
		for i := range 8 {
			if other.Load() {
				t.Fatalf("a connection was closed beside %d others", i)
			}
			defer idle().Close()
		}
		if _, line, _ := f.send("GET", "/x", "", "Authorization", "job"); line != "a" || job.Load() || !other.Load() {
			t.Errorf("the response is %q; closed are the job's connection: %v, the other: %v", line, job.Load(), other.Load())
		}
	})
}
