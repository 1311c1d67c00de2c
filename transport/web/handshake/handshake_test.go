package handshake

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"innkeeper/transport/errcode"
)

func TestWhoAsksForAWebSocket(t *testing.T) {
	for _, c := range []struct {
		lines []string
		want  bool
	}{
		{nil, false},
		{[]string{""}, false},
		{[]string{"websocket"}, true},
		{[]string{"WebSocket"}, true},
		{[]string{"h2c"}, false},
		{[]string{"h2c, websocket"}, true},
		{[]string{"h2c", " websocket "}, true},
		{[]string{"websocket2"}, false},
		{[]string{"TLS/1.0"}, false},
	} {
		if got := Asked(&http.Request{Header: http.Header{"Upgrade": c.lines}}); got != c.want {
			t.Errorf("Upgrade %q: %v, want %v", c.lines, got, c.want)
		}
	}
}

// TestHandshakesThatAProxyBroke has handshakes as proxies pass them on that are not configured for WebSocket.
func TestHandshakesThatAProxyBroke(t *testing.T) {
	var log strings.Builder
	served, refused := 0, ""
	h := RefuseBroken(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served++ }), func(_ http.ResponseWriter, _ *http.Request, e *errcode.Error) {
		refused = e.Message
	}, slog.New(slog.NewTextHandler(&log, nil)))
	const key = "AAAAAAAAAAAAAAAAAAAAAA=="
	for _, c := range []struct{ proto, connection, upgrade, key, want string }{
		{"HTTP/1.1", "", "", "", ""},
		{"HTTP/1.1", "Upgrade, HTTP2-Settings", "h2c", "", ""},
		{"HTTP/1.1", "keep-alive, Upgrade", "websocket", key, ""},
		{"HTTP/1.1", "", "websocket", key, "without the header Connection: upgrade"},
		{"HTTP/1.1", "close", "websocket", key, "without the header Connection: upgrade"},
		{"HTTP/1.1", "close", "", key, "without the header Upgrade: websocket"},
		{"HTTP/1.0", "upgrade", "websocket", key, "as HTTP/1.0 instead of HTTP/1.1"},
	} {
		served, refused = 0, ""
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.Proto, r.ProtoMajor, r.ProtoMinor = c.proto, 1, int(c.proto[7]-'0')
		for name, value := range map[string]string{"Connection": c.connection, "Upgrade": c.upgrade, "Sec-WebSocket-Key": c.key} {
			if value != "" {
				r.Header.Set(name, value)
			}
		}
		h.ServeHTTP(httptest.NewRecorder(), r)
		if (served == 1) != (c.want == "") || !strings.Contains(refused, c.want) {
			t.Errorf("%+v: served %d times, refused %q", c, served, refused)
		}
	}
	if n := strings.Count(log.String(), "a WebSocket handshake arrived"); n != 1 {
		t.Errorf("the operator is told %d times: %s", n, log.String())
	}
}
