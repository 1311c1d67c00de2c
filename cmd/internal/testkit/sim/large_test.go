//go:build integration

package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"innkeeper/cmd/internal/testkit/dialects"
	"innkeeper/cmd/internal/testkit/pusherclient"
	"innkeeper/cmd/internal/testkit/writers"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/limits"
)

// call sends a request to a node's client listener with an Ably key, and returns the status and the body.
func call(s *Sim, node int, key, method, path, body string) (int, string) {
	req, err := http.NewRequestWithContext(s.ctx, method, "http://"+s.Addresses()[node]+path, strings.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	name, secret, _ := strings.Cut(key, ":")
	req.SetBasicAuth(name, secret)
	req.Header.Set("Content-Type", "application/json")
	res, err := httpClient(s.Net.Host("10.9.9.8"), false).Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer res.Body.Close()
	answer, _ := io.ReadAll(res.Body)
	return res.StatusCode, string(answer)
}

// socket is a WebSocket that speaks JSON in any dialect.
type socket struct {
	*testing.T
	ctx  context.Context
	conn *websocket.Conn
}

func dialSocket(t *testing.T, s *Sim, node int, path string) socket {
	t.Helper()
	conn, _, err := websocket.Dial(s.ctx, "ws://"+s.Addresses()[node]+path, &websocket.DialOptions{HTTPClient: httpClient(s.Net.Host("10.9.9.7"), false)})
	if err != nil {
		t.Fatal(err)
	}
	conn.SetReadLimit(-1)
	return socket{t, s.ctx, conn}
}

func (c socket) send(format string, args ...any) socket {
	c.Helper()
	if err := c.conn.Write(c.ctx, websocket.MessageText, fmt.Appendf(nil, format, args...)); err != nil {
		c.Fatal(err)
	}
	return c
}

// await reads until a message contains a text.
func (c socket) await(text string) socket {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.ctx, 10*time.Second)
	defer cancel()
	for last := []byte(nil); !bytes.Contains(last, []byte(text)); {
		_, message, err := c.conn.Read(ctx)
		if err != nil {
			c.Fatalf("waiting for %.60q: %v; the last message was %.300s", text, err, last)
		}
		last = message
	}
	return c
}

// TestLargeMessages sends messages of the largest size through all protocols, and reads them back from replicas and disks.
func TestLargeMessages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, err := New(7, Options{Clients: -1, NoHooks: true, Hasty: true, Persist: true, Configure: func(cfg *config.Config) {
			app := &cfg.Apps[0]
			enableDialects(app, Options{})
			app.Pusher.PublicChannels = new(true)
			app.Centrifugo["client"].(map[string]any)["insecure"] = true
			app.Centrifugo["channel"] = map[string]any{"namespaces": []any{map[string]any{"name": "public"}}}
			app.Limits = config.LimitSet{"messageSize": {Hard: limits.MaxMessageSize}}
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		awaitEven(t, s)
		time.Sleep(5 * time.Second)
		text := func(letter string) string { return strings.Repeat(letter, limits.MaxMessageSize-100) }
		ably := dialSocket(t, s, 0, "/?format=json&v=2&key="+Key).await(fmt.Sprintf(`"maxMessageSize":%d`, limits.MaxMessageSize))
		defer ably.conn.CloseNow()
		ably.send(`{"action":10,"channel":"public:news"}`).await(`"action":11`)
		pusher := dialSocket(t, s, 1, "/app/"+dialects.PusherKey+"?protocol=7").send(`{"event":"pusher:subscribe","data":{"channel":"news"}}`).await("subscription_succeeded")
		defer pusher.conn.CloseNow()
		centrifugo := dialSocket(t, s, 2, "/connection/websocket").send(`{"id":1,"connect":{}}`).send(`{"id":2,"subscribe":{"channel":"public:news"}}`).await(`"subscribe"`)
		defer centrifugo.conn.CloseNow()

		backend := pusherclient.App{ID: dialects.PusherAppID, Key: dialects.PusherKey, Secret: dialects.PusherSecret, URL: "http://" + s.Addresses()[0], HTTP: httpClient(s.Net.Host("10.9.9.8"), false)}
		ably.send(`{"action":15,"channel":"public:news","msgSerial":0,"messages":[{"name":"n","data":%q}]}`, text("a"))
		received := func(letter string) {
			for _, c := range []socket{ably, pusher, centrifugo} {
				c.await(text(letter))
			}
		}
		received("a")
		if err := backend.Trigger(s.ctx, "news", "n", text("b")); err != nil {
			t.Fatal(err)
		}
		received("b")

		// Each request of a comet connection goes to another node.
		_, connected := call(s, 0, Key, "GET", "/comet/connect?v=2", "")
		_, key, _ := strings.Cut(connected, `"connectionKey":"`)
		key, _, _ = strings.Cut(key, `"`)
		request := `[{"action":10,"channel":"public:news"},{"action":15,"channel":"public:news","msgSerial":0,"messages":[{"name":"n","data":"` + text("e") + `"}]}]`
		if status, answer := call(s, 1, Key, "POST", "/comet/"+key+"/send", request); status != http.StatusNoContent {
			t.Fatalf("sending over comet: %d %s", status, answer)
		}
		received("e")
		if !await(10*time.Second, time.Second, func() bool {
			_, answer := call(s, 2, Key, "GET", "/comet/"+key+"/recv", "")
			return strings.Contains(answer, text("e"))
		}) {
			t.Error("the comet connection has not received its message")
		}

		stored := "/channels/" + writers.Namespace + ":large/messages"
		escaped, _ := json.Marshal(strings.Repeat("\x01", 1<<20))
		for _, data := range []string{`"` + text("c") + `"`, string(escaped)} {
			if status, answer := call(s, 1, Key, "POST", stored, `{"data":`+data+`}`); status != http.StatusCreated {
				t.Fatalf("publishing %d bytes: %d %s", len(data), status, answer)
			}
		}
		if status, answer := call(s, 1, Key, "POST", stored, `{"data":"`+text("d")+strings.Repeat("d", 101)+`"}`); !strings.Contains(answer, "40009") {
			t.Errorf("a message above the limit gets %d %.200s", status, answer)
		}
		for _, n := range s.Nodes() {
			n.Kill(false)
		}
		for _, n := range s.Nodes() {
			n.Start()
		}
		awaitEven(t, s)
		for direction, want := range map[string]string{"forwards": text("c"), "backwards": string(escaped)} {
			var answer string
			if !await(time.Minute, time.Second, func() bool {
				_, answer = call(s, 2, Key, "GET", stored+"?direction="+direction, "")
				return strings.Contains(answer, want)
			}) {
				t.Errorf("history %s after a restart: %.200s", direction, answer)
			}
		}
	})
}
