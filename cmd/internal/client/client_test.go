package client

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

// What has no answer is published again on the next connection: under its msgSerial where the connection is resumed, and
// counted from 0 on another.
func TestPublishesAgain(t *testing.T) {
	for name, c := range map[string]struct {
		second string // id of the second connection
		serial int64
	}{"resumed": {"x", 1}, "another": {"y", 0}} {
		t.Run(name, func(t *testing.T) {
			visits := 0
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				ws, err := websocket.Accept(w, r, nil)
				if err != nil {
					return
				}
				defer ws.CloseNow()
				say := func(format string, args ...any) {
					ws.Write(r.Context(), websocket.MessageText, fmt.Appendf(nil, format, args...))
				}
				hear := func(serial int64) {
					_, b, err := ws.Read(r.Context())
					if pm, wrong := wire.Decode(wire.JSON, b); err != nil || wrong != nil || pm.Action != wire.ActionMessage || pm.MsgSerial != serial {
						t.Errorf("got %s (%v), want a publish with msgSerial %d", b, err, serial)
					}
				}
				id := "x"
				if visits++; visits == 2 {
					id = c.second
				}
				if resume := r.URL.Query().Get("resume"); (resume == "key-x") != (visits == 2) {
					t.Errorf("connection %d resumes %q", visits, resume)
				}
				say(`{"action":4,"connectionId":%q,"connectionDetails":{"connectionKey":"key-%s"}}`, id, id)
				if visits == 1 {
					hear(0)
					hear(1)
					say(`{"action":1,"msgSerial":0,"count":1}`)
				} else {
					hear(c.serial)
					say(`{"action":1,"msgSerial":%d,"count":1}`, c.serial)
				}
				ws.Close(websocket.StatusNormalClosure, "")
			}))
			defer server.Close()
			ctx, stop := context.WithTimeout(t.Context(), time.Minute)
			defer stop()
			var answered answers
			cl := New(Options{
				On: &answered, Next: func() string { return server.Listener.Addr().String() },
				Retry: func(bool) time.Duration {
					if visits == 2 {
						stop()
					}
					return 0
				},
			})
			for _, text := range []string{"a", "b"} {
				cl.Publish("c", frame.Message{Kind: frame.StringData, Data: []byte(text)})
			}
			cl.Connect()
			cl.Run(ctx)
			if got := fmt.Sprint(answered.data, answered.resumed); got != fmt.Sprint([]string{"a", "b"}, []bool{false, c.second == "x"}) {
				t.Errorf("answered and resumed: %s", got)
			}
		})
	}
}

// A connection is given up that resumes what the client has forgotten meanwhile: its msgSerials would begin anew on it.
func TestForgetsWhileItConnects(t *testing.T) {
	var mu sync.Mutex
	var resumes []string
	var cl *Client
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ws, err := websocket.Accept(w, r, nil)
		if err != nil {
			return
		}
		defer ws.CloseNow()
		mu.Lock()
		resumes = append(resumes, r.URL.Query().Get("resume"))
		visit := len(resumes)
		mu.Unlock()
		if visit == 2 {
			cl.Lock()
			cl.Forget()
			cl.Unlock()
		}
		ws.Write(r.Context(), websocket.MessageText, []byte(`{"action":4,"connectionId":"x","connectionDetails":{"connectionKey":"k"}}`))
		if visit == 3 {
			stop()
		}
	}))
	defer server.Close()
	var answered answers
	cl = New(Options{On: &answered, Next: func() string { return server.Listener.Addr().String() }, Retry: func(bool) time.Duration { return 0 }})
	cl.Connect()
	cl.Run(ctx)
	mu.Lock()
	defer mu.Unlock()
	if got := fmt.Sprintf("%q", resumes); got != `["" "k" ""]` {
		t.Errorf("it resumed %s", got)
	}
}

// answers notes which publishes were acknowledged, and which connections resumed one.
type answers struct {
	Ignore
	data    []string
	resumed []bool
}

func (a *answers) Connected(_ *wire.ProtocolMessage, resumed bool) {
	a.resumed = append(a.resumed, resumed)
}

func (a *answers) Answered(p *Publish, _ []string, err *errcode.Error) {
	if err == nil {
		a.data = append(a.data, string(p.Messages[0].Data))
	}
}
