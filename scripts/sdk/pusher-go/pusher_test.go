// Package pushergo runs Pusher's Go server library against the cluster that ../pusher-go.test.mjs starts.
package pushergo

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
	"github.com/pusher/pusher-http-go/v5"
)

const timeout = 30 * time.Second

func newBackend(secret string) *pusher.Client {
	return &pusher.Client{
		AppID: "1", Key: "demo", Secret: secret, Host: os.Getenv("INNKEEPER_API_ADDRESS"), HTTPClient: &http.Client{Timeout: timeout},
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, want %+v", got, want)
	}
}

// client is a minimal subscriber, because Pusher has no client library for Go.
type client struct {
	t        *testing.T
	conn     *websocket.Conn
	SocketID string `json:"socket_id"`
}

func connect(t *testing.T) *client {
	conn, _, err := websocket.Dial(t.Context(), "ws://"+os.Getenv("INNKEEPER_CLIENT_ADDRESS")+"/app/demo?protocol=7", nil)
	check(t, err)
	t.Cleanup(func() { conn.CloseNow() })
	c := &client{t: t, conn: conn}
	check(t, json.Unmarshal([]byte(c.next("pusher:connection_established")), c))
	return c
}

// next returns the data of the next event with this name.
func (c *client) next(event string) (data string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	for {
		var frame struct {
			Event string
			Data  json.RawMessage
		}
		check(c.t, wsjson.Read(ctx, c.conn, &frame))
		if strings.HasSuffix(frame.Event, "error") {
			c.t.Fatalf("waiting for %s: %s %s", event, frame.Event, frame.Data)
		}
		if frame.Event == event {
			check(c.t, json.Unmarshal(frame.Data, &data))
			return data
		}
	}
}

// authRequest is the body that a client posts to the application's authorization endpoint.
func (c *client) authRequest(channel string) []byte {
	return []byte(url.Values{"socket_id": {c.SocketID}, "channel_name": {channel}}.Encode())
}

func (c *client) send(event string, data any) {
	check(c.t, wsjson.Write(c.t.Context(), c.conn, map[string]any{"event": event, "data": data}))
}

func (c *client) subscribe(channel string, authorization []byte) {
	data := map[string]string{"channel": channel}
	check(c.t, json.Unmarshal(authorization, &data))
	c.send("pusher:subscribe", data)
	c.next("pusher_internal:subscription_succeeded")
}

// receiveWebhooks returns a function that waits for an event whose signature the library has verified.
func receiveWebhooks(t *testing.T, backend *pusher.Client) (await func(pusher.WebhookEvent)) {
	listener, err := net.Listen("tcp", os.Getenv("WEBHOOK_ADDRESS"))
	check(t, err)
	events := make(chan pusher.WebhookEvent, 100)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		hook, err := backend.Webhook(r.Header, body)
		if err != nil {
			t.Errorf("webhook %s: %v", body, err)
			return
		}
		for _, event := range hook.Events {
			events <- event
		}
	})}}
	server.Start()
	t.Cleanup(server.Close)
	seen := map[pusher.WebhookEvent]bool{}
	return func(want pusher.WebhookEvent) {
		t.Helper()
		for !seen[want] {
			select {
			case event := <-events:
				seen[event] = true
			case <-time.After(timeout):
				t.Fatalf("no webhook %+v among %+v", want, seen)
			}
		}
	}
}

func TestPresenceQueriesAndWebhooks(t *testing.T) {
	const room = "presence-room"
	backend, c := newBackend("secret"), connect(t)
	await := receiveWebhooks(t, backend)
	authorization, err := backend.AuthorizePresenceChannel(c.authRequest(room), pusher.MemberData{UserID: "7", UserInfo: map[string]string{"name": "<é>"}})
	check(t, err)
	c.subscribe(room, authorization)
	await(pusher.WebhookEvent{Name: "channel_occupied", Channel: room})
	await(pusher.WebhookEvent{Name: "member_added", Channel: room, UserID: "7"})

	users, err := backend.GetChannelUsers(room)
	check(t, err)
	equal(t, users.List, []pusher.User{{ID: "7"}})
	channel, err := backend.Channel(room, pusher.ChannelParams{Info: new("user_count,subscription_count")})
	check(t, err)
	equal(t, *channel, pusher.Channel{Name: room, Occupied: true, UserCount: 1, SubscriptionCount: 1})
	list, err := backend.Channels(pusher.ChannelsParams{FilterByPrefix: new("presence-"), Info: new("user_count")})
	check(t, err)
	equal(t, list.Channels, map[string]pusher.ChannelListItem{room: {UserCount: 1}})

	c.send("pusher:unsubscribe", map[string]string{"channel": room})
	await(pusher.WebhookEvent{Name: "member_removed", Channel: room, UserID: "7"})
	await(pusher.WebhookEvent{Name: "channel_vacated", Channel: room})
}

func TestTriggers(t *testing.T) {
	const orders = "private-orders"
	backend, c := newBackend("secret"), connect(t)
	authorization, err := backend.AuthorizePrivateChannel(c.authRequest(orders))
	check(t, err)
	c.subscribe(orders, authorization)

	counts, err := backend.TriggerWithParams(orders, "update", "excluded", pusher.TriggerParams{SocketID: &c.SocketID, Info: new("subscription_count")})
	check(t, err)
	equal(t, counts.Channels[orders].SubscriptionCount, new(1))
	check(t, backend.TriggerMulti([]string{"news", orders}, "update", map[string]int{"n": 1}))
	equal(t, c.next("update"), `{"n":1}`)
	_, err = backend.TriggerBatch([]pusher.Event{{Channel: orders, Name: "update", Data: "é\n"}, {Channel: orders, Name: "update", Data: "last"}})
	check(t, err)
	equal(t, c.next("update"), "é\n")
	equal(t, c.next("update"), "last")
}

func TestSendToUser(t *testing.T) {
	backend, c := newBackend("secret"), connect(t)
	authentication, err := backend.AuthenticateUser(c.authRequest(""), map[string]any{"id": "8"})
	check(t, err)
	c.send("pusher:signin", json.RawMessage(authentication))
	c.subscribe("#server-to-user-8", []byte("{}"))
	check(t, backend.SendToUser("8", "note", "hello"))
	equal(t, c.next("note"), "hello")
}

func TestWrongSecret(t *testing.T) {
	if err := newBackend("wrong").Trigger("news", "update", "x"); err == nil || !strings.Contains(err.Error(), "invalid signature") {
		t.Fatalf("got %v, want an invalid signature", err)
	}
}
