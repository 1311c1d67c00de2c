package eventstream

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

// gateway attaches its one client to whatever it asks for, and then does what the test says.
type gateway struct {
	t      *testing.T
	then   func(ctx context.Context, ws *websocket.Conn)
	served chan struct{}
}

func (g *gateway) connect(w http.ResponseWriter, r *http.Request) {
	ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{InsecureSkipVerify: true})
	if err != nil {
		g.t.Errorf("accept: %v", err)
		return
	}
	go func() {
		defer func() { g.served <- struct{}{} }()
		defer ws.CloseNow()
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		ws.Write(ctx, websocket.MessageText, []byte(`{"action":4,"connectionDetails":{"connectionKey":"k"}}`))
		_, b, err := ws.Read(ctx)
		if err != nil {
			g.t.Errorf("read: %v", err)
			return
		}
		var attach struct{ Channel string }
		json.Unmarshal(b, &attach)
		ws.Write(ctx, websocket.MessageText, wire.AppendAttached(nil, wire.JSON, &wire.Attached{Channel: attach.Channel}))
		g.then(ws.CloseRead(ctx), ws)
	}()
}

func serve(t *testing.T, http2 bool, then func(context.Context, *websocket.Conn)) (*httptest.Server, *gateway) {
	g := &gateway{t: t, then: then, served: make(chan struct{}, 2)}
	h := New(Config{Connect: g.connect})
	h.ackWithin = 500 * time.Millisecond // kernels acknowledge up to 40 ms late
	srv := httptest.NewUnstartedServer(h)
	srv.Config.ConnContext = WithSocket
	if srv.EnableHTTP2 = http2; http2 {
		srv.StartTLS()
	} else {
		srv.Start()
	}
	t.Cleanup(srv.Close)
	return srv, g
}

func TestOverHTTP(t *testing.T) {
	for version, http2 := range map[string]bool{"HTTP/1.1": false, "HTTP/2.0": true} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			srv, g := serve(t, http2, func(ctx context.Context, ws *websocket.Conn) {
				// The client answers pings as far as the gateway can see.
				for range 2 {
					if err := ws.Ping(ctx); err != nil {
						t.Errorf("ping: %v", err)
					}
				}
				ws.Write(ctx, websocket.MessageText, []byte(message(1, "hello")))
				<-ctx.Done()
			})
			res, err := srv.Client().Get(srv.URL + "/sse?channels=a&enveloped=false")
			if err != nil {
				t.Fatal(err)
			}
			if res.Proto != version || res.StatusCode != http.StatusOK {
				t.Errorf("%s %s", res.Proto, res.Status)
			}
			keepalives := 0
			for lines := bufio.NewScanner(res.Body); lines.Scan() && lines.Text() != "data: hello"; {
				if lines.Text() == ":keepalive" {
					keepalives++
				}
			}
			if keepalives != 3 {
				t.Errorf("%d keepalives, want one at the beginning and one for each ping", keepalives)
			}
			res.Body.Close() // and the gateway learns of it
			<-g.served
		})
	}
}

// The socket of a stream that has ended serves further requests.
func TestConnectionsAreUsedAgain(t *testing.T) {
	srv, g := serve(t, false, func(ctx context.Context, ws *websocket.Conn) {
		ws.Write(ctx, websocket.MessageText, wire.AppendDisconnected(nil, wire.JSON, errcode.New(errcode.TokenExpired)))
	})
	used := false
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) { used = c.Reused }})
	for range 2 {
		req, _ := http.NewRequestWithContext(ctx, http.MethodGet, srv.URL+"/sse?channels=a", nil)
		res, err := srv.Client().Do(req)
		if err != nil {
			t.Fatal(err)
		}
		var all strings.Builder
		if _, err := bufio.NewReader(res.Body).WriteTo(&all); err != nil || !strings.Contains(all.String(), `"code":40142`) {
			t.Errorf("got %q, %v; want an orderly end with the error", all.String(), err)
		}
		res.Body.Close()
		<-g.served
	}
	if !used {
		t.Error("the second request has a connection of its own")
	}
}
