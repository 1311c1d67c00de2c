package node

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/pires/go-proxyproto"

	"innkeeper/cmd/internal/socket"
)

// proxyHeader is what a proxy sends before the first request of 203.0.113.5:1234.
func proxyHeader(t *testing.T, version byte) string {
	t.Helper()
	h := proxyproto.Header{
		Version: version, Command: proxyproto.PROXY, TransportProtocol: proxyproto.TCPv4,
		SourceAddr:      &net.TCPAddr{IP: net.IPv4(203, 0, 113, 5), Port: 1234},
		DestinationAddr: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 7), Port: 443},
	}
	b, err := h.Format()
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// remoteOf connects a client that begins with the given bytes, and says what its node shows as the client's address; own is
// the one that its socket has.
func (r *running) remoteOf(first, path, headers string) (remote, own string) {
	r.t.Helper()
	raw, err := net.Dial("tcp", r.ClientAddr())
	if err != nil {
		r.t.Fatal(err)
	}
	defer raw.Close()
	raw.SetDeadline(time.Now().Add(patience))
	request := first + "GET " + path + "key=" + rootKey + " HTTP/1.1\r\nHost: innkeeper\r\n" + headers + "\r\n"
	ping := ""
	if strings.Contains(headers, "Upgrade") { // a frame that comes with the request has to be read as well
		ping = string(socket.AppendClientFrame(nil, 9, []byte("early")))
	}
	io.WriteString(raw, request+ping)
	buffered := bufio.NewReader(raw)
	res, err := http.ReadResponse(buffered, nil)
	if err != nil || res.StatusCode >= 300 {
		r.t.Fatalf("%q: %v, %v", request, res, err)
	}
	for pong := ping == ""; !pong; {
		op, payload, err := socket.Next(buffered)
		if err != nil {
			r.t.Fatalf("%q: %v", request, err)
		}
		pong = op == 10 && string(payload) == "early"
	}
	r.until("the connection", func() bool {
		for _, c := range r.boot.Load().plane.Gateway.Connections(10) {
			if c.Ending == "" {
				remote = c.Remote
			}
		}
		return remote != ""
	})
	raw.Close()
	r.until("its end", func() bool { return len(r.boot.Load().plane.Gateway.Connections(10)) == 0 })
	return remote, raw.LocalAddr().String()
}

const (
	upgradeHeaders = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
	streamPath     = "/sse?v=1.2&channels=chat:a&"
)

func TestClientsBehindTrustedProxies(t *testing.T) {
	t.Parallel()
	cfg := settings(t.TempDir())
	cfg.Node.TrustedProxies = []string{"127.0.0.0/8"}
	n := run(t, cfg).ready()
	for _, c := range []struct{ about, first, path, headers, want string }{
		{"X-Forwarded-For", "", "/?", "X-Forwarded-For: 198.51.100.1, 203.0.113.5\r\n" + upgradeHeaders, "203.0.113.5"},
		{"Forwarded", "", "/?", "Forwarded: for=\"203.0.113.5:1234\"\r\n" + upgradeHeaders, "203.0.113.5:1234"},
		{"PROXY 1", proxyHeader(t, 1), "/?", upgradeHeaders, "203.0.113.5:1234"},
		{"PROXY 2", proxyHeader(t, 2), "/?", upgradeHeaders, "203.0.113.5:1234"},
		{"PROXY 1 of nginx with two families", "PROXY TCP6 203.0.113.5 ::1 1234 443\r\n", "/?", upgradeHeaders, "203.0.113.5:1234"},
		{"PROXY 2 and a header of the client", proxyHeader(t, 2), "/?", "X-Forwarded-For: 198.51.100.1\r\n" + upgradeHeaders, "203.0.113.5:1234"},
		{"an event stream, X-Forwarded-For", "", streamPath, "X-Forwarded-For: 203.0.113.5\r\n", "203.0.113.5"},
		{"an event stream, PROXY 2", proxyHeader(t, 2), streamPath, "", "203.0.113.5:1234"},
		{"nothing", "", "/?", upgradeHeaders, ""},
		{"PROXY 1, a health check", "PROXY UNKNOWN\r\n", "/?", upgradeHeaders, ""},
	} {
		got, own := n.remoteOf(c.first, c.path, c.headers)
		if want := c.want; got != want && (want != "" || got != own) {
			t.Errorf("%s: the client is shown as %s, want %q", c.about, got, want)
		}
	}
}

// TestMalformedProxyHeaders end their own connection and no other one.
func TestMalformedProxyHeaders(t *testing.T) {
	t.Parallel()
	cfg := settings(t.TempDir())
	cfg.Node.TrustedProxies = []string{"127.0.0.1"}
	n := run(t, cfg).ready()
	for _, first := range []string{"PROXY TCP4 nobody 10.0.0.7 1234 443\r\n", "PROXY TCP4 203.0.113.5\r\n", proxyHeader(t, 2)[:12] + "\x21\x11\x00\x01x"} {
		raw, err := net.Dial("tcp", n.ClientAddr())
		if err != nil {
			t.Fatal(err)
		}
		defer raw.Close()
		raw.SetDeadline(time.Now().Add(patience))
		io.WriteString(raw, first+"GET /time HTTP/1.1\r\nHost: innkeeper\r\n\r\n")
		if answer, err := io.ReadAll(raw); len(answer) > 0 || err != nil && !isEnd(err) {
			t.Errorf("%q is answered %q, %v", first, answer, err)
		}
		n.health(http.StatusOK, "ready")
	}
}

func TestProxiesAreNotTrustedByDefault(t *testing.T) {
	t.Parallel()
	n := run(t, settings(t.TempDir())).ready()
	if got, own := n.remoteOf("", "/?", "X-Forwarded-For: 203.0.113.5\r\nForwarded: for=203.0.113.5\r\n"+upgradeHeaders); got != own {
		t.Errorf("the client %s passes for %s", own, got)
	}
	raw, err := net.Dial("tcp", n.ClientAddr())
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	io.WriteString(raw, proxyHeader(t, 1)+"GET /time HTTP/1.1\r\nHost: innkeeper\r\n\r\n")
	if res, err := http.ReadResponse(bufio.NewReader(raw), nil); err != nil || res.StatusCode != http.StatusBadRequest {
		t.Errorf("a PROXY header: %v, %v", res, err)
	}
}

// TestControlAPIBehindTrustedProxies: whoever comes through a proxy is not on this machine, whatever the proxy says.
func TestControlAPIBehindTrustedProxies(t *testing.T) {
	t.Parallel()
	cfg := settings(t.TempDir())
	cfg.Node.TrustedProxies = []string{"127.0.0.1"}
	n := run(t, cfg).ready()
	for header, want := range map[string]int{"": http.StatusOK, "127.0.0.1:80": http.StatusForbidden, "127.0.0.1": http.StatusForbidden, "203.0.113.5": http.StatusForbidden} {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.AdminAddr()+"/v1/apps", nil)
		if header != "" {
			req.Header.Set("X-Forwarded-For", header)
		}
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != want {
			t.Errorf("X-Forwarded-For %q: %s, want %d", header, res.Status, want)
		}
	}
}
