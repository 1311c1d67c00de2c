package egress

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const proxyAddr = "10.9.9.9:3128"

// network is a resolver, a proxy and any number of servers in memory. It opens no socket.
type network struct {
	mu      sync.Mutex
	answer  string // addresses, separated by spaces; empty for a name that does not exist
	failure error
	delay   time.Duration
	lookups int
	silent  string   // an address that drops packets
	reached []string // "direct ADDR" or "proxy ADDR"
	reply   string   // of the proxy; the default accepts
	login   string   // the last Proxy-Authorization
}

func (n *network) set(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *network) LookupNetIP(ctx context.Context, _, _ string) (addrs []netip.Addr, _ error) {
	n.mu.Lock()
	n.lookups++
	answer, failure, delay := n.answer, n.failure, n.delay
	n.mu.Unlock()
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	for text := range strings.FieldsSeq(answer) {
		addrs = append(addrs, netip.MustParseAddr(text))
	}
	return addrs, failure
}

func (n *network) dial(ctx context.Context, addr string) (net.Conn, error) {
	if addr == n.silent {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	client, server := net.Pipe()
	if addr != proxyAddr {
		n.set(func() { n.reached = append(n.reached, "direct "+addr) })
		return client, nil
	}
	go func() {
		r, err := http.ReadRequest(bufio.NewReader(server))
		if err != nil {
			return
		}
		n.set(func() { n.reached, n.login = append(n.reached, "proxy "+r.Host), r.Header.Get("Proxy-Authorization") })
		if n.reply == "" {
			io.WriteString(server, "HTTP/1.1 200 OK\r\n\r\n")
		} else {
			io.WriteString(server, n.reply)
		}
	}()
	return client, nil
}

func run(t *testing.T, n *network, p Policy, test func(*testing.T, *Dialer)) {
	synctest.Test(t, func(t *testing.T) {
		d := New(Config{Policy: p, Dial: n.dial, Resolver: n})
		defer d.Close()
		test(t, d)
	})
}

func mustDial(t *testing.T, ctx context.Context, d *Dialer, within time.Duration) net.Conn {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	conn, err := d.Dial(ctx, "backend.example:80")
	if err != nil {
		t.Fatal(err)
	}
	return conn
}

func hosts(list ...string) (h Hosts) {
	for _, entry := range list {
		if err := h.Add(entry); err != nil {
			panic(err)
		}
	}
	return h
}

func mustProxy(user string) *Proxy {
	p, err := ParseProxy("http://" + user + proxyAddr)
	if err != nil {
		panic(err)
	}
	return p
}

func TestRoutes(t *testing.T) {
	proxy, deny := Policy{Proxy: mustProxy("")}, Policy{DenyPrivate: true}
	byName := Policy{Proxy: proxy.Proxy, ProxyResolves: true}
	for _, c := range []struct {
		policy       Policy
		trusted      bool
		host, answer string
		want         string // where it connects, or a part of the error
	}{
		{Policy{}, false, "a.example", "10.0.0.1", "direct 10.0.0.1:80"},
		{deny, false, "a.example", "203.0.113.1", "direct 203.0.113.1:80"},
		{deny, false, "a.example", "10.0.0.1", "a.example has the private address 10.0.0.1"},
		{deny, false, "a.example", "10.0.0.1 203.0.113.1", "direct 203.0.113.1:80"},
		{deny, false, "a.example", "::ffff:10.0.0.1", "outbound.deny_private"},
		{deny, false, "::ffff:127.0.0.1", "", "127.0.0.1"},
		{deny, false, "localhost", "127.0.0.1", "outbound.deny_private"},
		{deny, false, "", "", "cannot check"},
		{deny, true, "a.example", "10.0.0.1", "direct 10.0.0.1:80"},
		{Policy{DenyPrivate: true, AllowPrivate: hosts("10.0.0.0/24")}, false, "a.example", "10.0.0.1", "direct 10.0.0.1:80"},
		{Policy{DenyPrivate: true, AllowPrivate: hosts("*.Example")}, false, "a.b.EXAMPLE.", "10.0.0.1", "direct 10.0.0.1:80"},
		{Policy{DenyPrivate: true, AllowPrivate: hosts("a.example")}, false, "nota.example", "10.0.0.1", "private address"},
		{Policy{DenyPrivate: true, AllowPrivate: hosts("a.example")}, false, "fd00::1%x.a.example", "", "private address"},

		{proxy, false, "a.example", "203.0.113.1", "proxy 203.0.113.1:80"},
		{proxy, false, "a.example", "2001:db8::1", "proxy [2001:db8::1]:80"},
		{proxy, false, "a.example", "10.0.0.1", "outbound.no_proxy"},
		{proxy, false, "10.0.0.1", "", "10.0.0.1 is a private address"},
		{proxy, false, "a.example", "", "outbound.proxy_resolves"},
		{proxy, false, "a.example", "127.0.0.1", "direct 127.0.0.1:80"},
		{proxy, true, "a.example", "10.0.0.1", "proxy 10.0.0.1:80"},
		{proxy, true, "169.254.0.1", "", "direct 169.254.0.1:80"},
		{proxy, false, "169.254.0.1", "", "private address"},
		{Policy{Proxy: proxy.Proxy, NoProxy: hosts("10.0.0.1")}, false, "a.example", "10.0.0.1", "direct 10.0.0.1:80"},
		{Policy{Proxy: proxy.Proxy, NoProxy: hosts(".example"), DenyPrivate: true}, false, "a.example", "10.0.0.1", "outbound.deny_private"},
		{Policy{Proxy: proxy.Proxy, AllowPrivate: hosts("a.example")}, false, "a.example", "10.0.0.1", "proxy 10.0.0.1:80"},

		{byName, false, "a.example", "", "proxy a.example:80"},
		{byName, false, "10.0.0.1", "", "private address"},
		{byName, false, "LOCALHOST.", "127.0.0.1", "direct 127.0.0.1:80"},
		{byName, false, "167772161", "", "neither a host name"},
		{byName, false, "0xa.1", "", "neither a host name"},
		{byName, false, "a.example\r\nX", "", "neither a host name"},
	} {
		n := &network{answer: c.answer}
		run(t, n, c.policy, func(t *testing.T, d *Dialer) {
			dial := d.Dial
			if c.trusted {
				dial = Trusted(dial)
			}
			conn, err := dial(t.Context(), net.JoinHostPort(c.host, "80"))
			if err == nil {
				defer conn.Close()
			}
			if connects := strings.HasSuffix(c.want, ":80"); connects && (err != nil || !slices.Equal(n.reached, []string{c.want})) ||
				!connects && (err == nil || n.reached != nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%q at %q: reached %q with the error %v, want %q", c.host, c.answer, n.reached, err, c.want)
			}
		})
	}
}

func TestPrivateAddresses(t *testing.T) {
	for want, list := range map[bool]string{
		true: "0.0.0.0 0.1.2.3 10.1.2.3 100.64.0.1 127.0.0.2 169.254.0.1 172.31.0.1 192.0.0.8 192.168.1.1 198.18.0.1 224.0.0.1 255.255.255.255 " +
			":: ::1 ::10.0.0.1 64:ff9b::10.0.0.1 64:ff9b:1::1 2002:a00:1:: fc00::1 fe80::1 fec0::1 ff02::1",
		false: "100.128.0.1 172.32.0.1 203.0.113.1 2001:db8::1 64:ff9b::203.0.113.1",
	} {
		for text := range strings.FieldsSeq(list) {
			if isPrivate(netip.MustParseAddr(text)) != want {
				t.Errorf("%s: private is not %v", text, want)
			}
		}
	}
}

func TestCloudHostAddressesArePrivate(t *testing.T) {
	for service, list := range map[string]string{
		"metadata of most clouds": "169.254.169.254 169.254.170.2 fd00:ec2::254 fd20:ce::254",
		"Alibaba Cloud metadata":  "100.100.100.200",
		"Azure's host agent":      "168.63.129.16 64:ff9b::168.63.129.16",
		"IBM Cloud endpoints":     "161.26.0.10 166.8.0.1 166.11.255.254",
	} {
		for text := range strings.FieldsSeq(list) {
			if !isPrivate(netip.MustParseAddr(text)) {
				t.Errorf("%s: %s is not private", service, text)
			}
		}
	}
	for text := range strings.FieldsSeq("168.63.129.17 161.27.0.1 166.12.0.1") {
		if isPrivate(netip.MustParseAddr(text)) {
			t.Errorf("the neighbor %s is private", text)
		}
	}
}

func TestProxyResponses(t *testing.T) {
	for reply, want := range map[string]string{
		"HTTP/1.0 200 Connection established\r\n\r\nINFO":            "",
		"HTTP/1.1 407 Who\r\nContent-Length: 100\r\n\r\n":            "check the user and the password",
		"HTTP/1.1 403 Forbidden\r\n\r\n":                             "allow CONNECT",
		"HTTP/1.1 502 Bad Gateway\r\n\r\n":                           "status 502",
		"HTTP/1.1 200 OK\r\n":                                        "no response",
		"SSH-2.0\r\n":                                                "malformed",
		"HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", 1<<20) + "\n": "EOF",
	} {
		n := &network{answer: "203.0.113.1", reply: reply}
		run(t, n, Policy{Proxy: mustProxy("me:p%40ss@")}, func(t *testing.T, d *Dialer) {
			conn, err := d.Dial(t.Context(), "a.example:80")
			if err == nil {
				defer conn.Close()
				greeting := make([]byte, 4)
				if io.ReadFull(conn, greeting); string(greeting) != "INFO" || n.login != "Basic bWU6cEBzcw==" {
					t.Errorf("read %q after the login %q", greeting, n.login)
				}
			}
			if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "p@ss")) {
				t.Errorf("%.40q: got %v, want %q", reply, err, want)
			}
		})
	}
}

func TestSlowLookupsOutliveTheirRequests(t *testing.T) {
	n := &network{answer: "203.0.113.1", delay: 5 * time.Second}
	run(t, n, Policy{}, func(t *testing.T, d *Dialer) {
		var requests sync.WaitGroup
		for range 50 {
			requests.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				if _, err := d.Dial(ctx, "backend.example:80"); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("got %v, want a timeout", err)
				}
			})
		}
		requests.Wait()
		mustDial(t, t.Context(), d, 3*time.Second).Close()
		time.Sleep(time.Hour)
		if n.set(func() {}); n.lookups != 1 {
			t.Errorf("%d lookups, want one that is shared, and none without connections", n.lookups)
		}
		mustDial(t, t.Context(), d, time.Second).Close()
	})
}

func TestAddressesOutliveNameServersButNotTheirName(t *testing.T) {
	n := &network{answer: "203.0.113.1"}
	run(t, n, Policy{}, func(t *testing.T, d *Dialer) {
		var watch Watch
		defer mustDial(t, watch.Context(t.Context()), d, time.Second).Close()
		n.set(func() { n.answer, n.failure = "", errors.New("server failure") })
		time.Sleep(time.Hour)
		mustDial(t, t.Context(), d, time.Second).Close()
		n.set(func() { n.failure = nil })
		time.Sleep(2 * refreshInterval)
		if _, err := d.Dial(t.Context(), "backend.example:80"); !notFound(err) || watch.Moved() {
			t.Errorf("got %v, and moved is %v; want an unknown name that keeps its connections", err, watch.Moved())
		}
	})
}

func TestSilentAddressIsSkipped(t *testing.T) {
	n := &network{answer: "2001:db8::1 2001:db8::2 203.0.113.1", silent: "[2001:db8::1]:80"}
	run(t, n, Policy{}, func(t *testing.T, d *Dialer) {
		mustDial(t, t.Context(), d, attemptDelay+time.Millisecond).Close()
		mustDial(t, t.Context(), d, time.Millisecond).Close()
		if want := "direct 203.0.113.1:80"; !slices.Equal(n.reached, []string{want, want}) {
			t.Errorf("reached %q, want the other family twice", n.reached)
		}
	})
}

func TestOnlyUnwatchedConnectionsAreClosedAfterAMove(t *testing.T) {
	n := &network{answer: "203.0.113.1"}
	run(t, n, Policy{}, func(t *testing.T, d *Dialer) {
		var watch Watch
		watched, unwatched := mustDial(t, watch.Context(t.Context()), d, time.Second), mustDial(t, t.Context(), d, time.Second)
		defer watched.Close()
		open := func(c net.Conn) bool { return c.SetDeadline(time.Time{}) == nil }
		n.set(func() { n.answer = "203.0.113.2 203.0.113.1" })
		if time.Sleep(time.Minute); watch.Moved() || !open(unwatched) {
			t.Error("a further address counts as a move")
		}
		n.set(func() { n.answer = "203.0.113.2" })
		if time.Sleep(refreshInterval + time.Second); !watch.Moved() || !open(unwatched) {
			t.Error("the move was not reported, or left no time to finish a request")
		}
		if time.Sleep(drainTime); !open(watched) || open(unwatched) {
			t.Errorf("open: watched %v, unwatched %v", open(watched), open(unwatched))
		}
	})
}

func TestUnusedNamesAreEvicted(t *testing.T) {
	run(t, &network{}, Policy{}, func(t *testing.T, d *Dialer) {
		for i := range maxNames + 10 {
			d.Dial(t.Context(), fmt.Sprintf("host%d.example:80", i))
		}
		if len(d.names) != maxNames {
			t.Errorf("%d names, want %d", len(d.names), maxNames)
		}
	})
}

func TestRenewerFinishesCallsOnTheOldClient(t *testing.T) {
	var watches []*Watch
	var closed []int
	r := NewRenewer(func(w *Watch) (int, error) {
		watches = append(watches, w)
		return len(watches), nil
	}, func(client int) { closed = append(closed, client) })
	begin := func(want int, wantClosed ...int) Call[int] {
		t.Helper()
		call, _ := r.Begin()
		if call.Client != want || !slices.Equal(closed, wantClosed) {
			t.Fatalf("client %d with %v closed, want %d with %v", call.Client, closed, want, wantClosed)
		}
		return call
	}
	slow := begin(1)
	r.End(begin(1), Answered)
	r.End(slow, Silent)
	running := begin(1)
	r.End(begin(1), Silent)
	r.End(begin(2), Inconclusive)
	r.End(running, Unusable)
	r.End(begin(2, 1), Answered)
	watches[1].moved.Store(true)
	last := begin(3, 1, 2)
	r.Discard()
	r.End(begin(4, 1, 2), Answered)
	r.End(last, Answered)
	begin(4, 1, 2, 3)
}
