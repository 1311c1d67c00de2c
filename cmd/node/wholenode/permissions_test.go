package wholenode

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/raftstore"
	"innkeeper/transport/telemetry/console"
)

var annWithCapability = nodetest.User{ID: "ann", Claims: map[string]any{"x-ably-capability": `{"private:*":["*"],"lobby":["*"]}`}}

// loseAccess acts while a client uses a channel. A client that is told of a loss must not receive or publish any more.
func loseAccess(who nodetest.User, act func(*cell)) func(*cell) error {
	return func(c *cell) error {
		const channel = "lobby" // Centrifugo's namespaces do not open Pusher's private channels
		s, err := c.open(who, channel)
		c.Must(err)
		if c.enforced {
			act(c)
		}
		if s.Messages == nil {
			time.Sleep(nodetest.Spread)
			return s.Publish(channel, "x")
		}
		notice, closed := s.Collect(nodetest.Spread)
		c.Must(c.MustOpen("pusher/http_api", nodetest.Ann).Publish(channel, "confidential"))
		if text, _ := s.Collect(time.Second); strings.Contains(text, "confidential") {
			return nil
		}
		if closed == nil && s.Publish != nil && s.Publish(channel, "x") == nil {
			c.Fatalf("the client can still publish after %s", notice)
		}
		return errors.New(notice)
	}
}

func keyPath(a *nodetest.App) string {
	name, _, _ := strings.Cut(a.Key, ":")
	return "/keys/" + strings.TrimPrefix(name, a.ID+".")
}

func narrowKey(c *cell) { c.Change("PATCH", keyPath(c.App), `{"capability":{"other:*":["*"]}}`) }

func closeNamespace(c *cell) {
	c.Change("PATCH", "/dialects/centrifugo", `{"channel":{"without_namespace":{"allow_subscribe_for_client":false,"allow_publish_for_client":false}}}`)
}

func blockPassive(connected bool) func(*cell) error {
	return func(c *cell) error {
		passive := nodetest.User{ID: "ann", Passive: true}
		if !connected {
			if c.enforced {
				block(c)
			}
			return c.use(passive, "presence:a")
		}
		s, err := c.open(passive, "presence:a")
		if c.Must(err); c.enforced {
			block(c)
		}
		return ended(s, nodetest.Spread)
	}
}

// The clients use a gateway node.
func TestConnectionsLoseOnlyWhatTheirKeyLost(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Gateways: 1}, func(c *nodetest.Cluster) {
		app := c.App().Create()
		backend := app.On(0)
		backend.Key = app.CreateKey(`{"*":["*"]}`)
		time.Sleep(nodetest.Spread)
		observer := backend.MustOpen("ably/websocket", nodetest.User{ID: "bob"}, "presence:room")
		client := app.On(1).MustOpen("ably/websocket", nodetest.Ann, "presence:room", "news")
		app.Change("POST", "/rules", `{"id":"state","source":"channel.state","target":{"url":"http://`+nodetest.BackendAddr+`/state"}}`)
		c.Backend.HandleFunc("/state", respond(""))
		events, err := app.Request("GET", app.URL("/events?"+app.AblyQuery(nodetest.Ann)), "", "Accept", "text/event-stream")
		app.Must(err)
		defer events.Close()

		app.Change("PATCH", keyPath(app), `{"capability":{"presence:*":["subscribe"],"news":["*"]}}`)
		began := time.Now()
		app.Must(observer.Await(`"action":3,`, ""))
		app.Refused(client.Publish("presence:room", "x"), "4016")
		app.Must(client.Publish("news", "x"))
		app.Must(observer.Publish("presence:room", "still visible"))
		client.Expect("still visible")
		defer time.AfterFunc(nodetest.Patience, func() { events.Close() }).Stop()
		if io.Copy(io.Discard, events); time.Since(began) > 30*time.Second {
			app.Fatalf("the event stream is still open")
		}

		app.Change("PATCH", keyPath(app), `{"passive":true}`)
		app.Eventually("the passive client occupies nothing", func() error {
			occupied, err := backend.Call("GET", app.URL("/occupied?"+backend.AblyQuery(nodetest.Ann)), "")
			if strings.Contains(occupied, "news") || !strings.Contains(occupied, "presence:room") {
				return fmt.Errorf("%s, %v", occupied, err)
			}
			return nil
		})
	})
}

func TestWholeKeysAreRedacted(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		app := c.App().CreateWithAllDialects()
		app.Key = app.CreateKey(`{"[*]*":["*"]}`)
		name, secret, _ := strings.Cut(app.Key, ":")
		v := watch(app, "")
		defer v.close()
		meta := app.MustOpen("ably/websocket", nodetest.Ann, "[meta]clientEvents:apiRequests", "[meta]clientEvents:connections")
		encode := base64.RawURLEncoding.EncodeToString
		token := encode(fmt.Appendf(nil, `{"alg":"HS256","kid":%q}`, app.Key)) + "." + encode([]byte("{}")) + ".c2ln"
		escaped, basic := url.PathEscape(app.Key), "?key="+url.QueryEscape(app.Key)
		client := func(method, path, body string) error {
			_, err := app.Call(method, app.URL(path), body)
			return err
		}
		admin := func(method, path, body string) error {
			_, err := app.Admin(method, "/v1/apps/"+app.ID+path, body)
			return err
		}
		socket := func(path string) error {
			s, err := app.Dial(path, false)
			app.Must(err)
			return s.Await("", "error")
		}
		rule := `{"id":"r","source":"channel.message","target":{"url":"http://` + nodetest.BackendAddr + `","format":"ably","signing_key":"` + app.Key + `"}}`
		for place, err := range map[string]error{
			"kid, REST":           client("GET", "/channels/a/messages?access_token="+token, ""),
			"kid, WebSocket":      socket("/?v=3&format=json&access_token=" + token),
			"requestToken":        client("POST", "/keys/"+escaped+"/requestToken"+basic, `{"keyName":"`+app.Key+`"}`),
			"revokeTokens":        client("POST", "/keys/"+escaped+"/revokeTokens"+basic, `{"targets":["clientId:ann"]}`),
			"an unknown action":   client("POST", "/keys/"+escaped+"/other"+basic, ""),
			"Pusher's key":        socket("/app/" + escaped + "?protocol=7"),
			"Pusher's auth_key":   client("GET", "/apps/1/channels?auth_version=1.0&auth_timestamp=1&auth_signature=0&auth_key="+url.QueryEscape(app.Key), ""),
			"control API, read":   admin("GET", "/keys/"+escaped, ""),
			"control API, revoke": admin("POST", "/keys/"+escaped+"/revoke", ""),
			"a new key's ID":      admin("POST", "/keys", `{"id":"`+app.Key+`"}`),
			"a signing key":       admin("POST", "/rules", rule),
		} {
			if err == nil || strings.Contains(err.Error(), secret) {
				t.Errorf("%s: got %v, want a refusal without the secret", place, err)
			}
		}
		events, _ := meta.Collect(nodetest.Spread)
		audit, err := app.Admin("GET", "/audit", "")
		app.Must(err)
		if text := events + audit + c.Log(); strings.Contains(text, secret) {
			t.Errorf("client events, the audit log or the log show the secret: %s", text)
		}
		app.MustOpen("ably/websocket", nodetest.User{ID: app.Key})
		v.await("the kid", func(e console.Entry) bool { return strings.Contains(e.Cause, name+":xxxxx") })
		v.await("the client ID", func(e console.Entry) bool { return e.User == name+":xxxxx" }) // await also looks for the secret
	})
}

func TestAChangedSecretEndsWhatTheOldOneOpened(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Gateways: 1, Configure: withShop("first")}, func(c *nodetest.Cluster) {
		a := shopOf(c)
		apply := func(secret string) {
			a.must(a.Admin("PUT", "/v1/configuration", `{"apps":[{"id":"shop","account":"first","keys":[{"key":"shop.root:`+secret+`"},{"key":"shop.other:secret"}]}]}`))
		}
		apply("secret")
		other := a.On(1)
		other.Key = "shop.other:secret"
		unaffected := other.MustOpen("ably/websocket", nodetest.Ann)
		notices := map[*nodetest.Session]string{}
		for _, entry := range []string{"ably/websocket", "ably/sse"} {
			notices[a.On(1).MustOpen(entry, nodetest.Ann, "room")] = "40141"
			notices[a.On(1).MustOpen(entry, nodetest.User{WithKey: true}, "room")] = "40131"
		}
		events, err := a.Request("GET", a.URL("/events?"+a.AblyQuery(nodetest.Ann)), "", "Accept", "text/event-stream")
		a.Must(err)
		defer events.Close()
		worker, polled := &apiWorker{App: a.App, id: "one"}, make(chan error, 1)
		worker.poll("")
		go func() {
			_, err := worker.try(`,"wait":true`)
			polled <- err
		}()
		time.Sleep(100 * time.Millisecond)

		apply("changed")
		began := time.Now()
		other.MustOpen("ably/websocket", nodetest.Ann, "private:job") // its token would be signed with the new secret
		a.Refused(<-polled, "40131")
		for s, code := range notices {
			text, err := s.Collect(time.Second)
			a.Refused(err, "closed")
			a.Expect(text, code)
		}
		defer time.AfterFunc(nodetest.Patience, func() { events.Close() }).Stop()
		if io.Copy(io.Discard, events); time.Since(began) > 30*time.Second {
			a.Fatalf("the event stream is still open")
		}
		a.Must(unaffected.Usable())
	})
}

// A node whose disk hangs gives up its lease and learns of no changes, but still reaches the owners of channels.
func TestANodeWithoutALeaseActsOnNoKey(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		app, leader := c.App().CreateWithAllDialects(), c.Leader().Index
		stale := app.On((leader + 1) % 3)
		app = app.On(leader)
		app.Key = app.CreateKey(`{"*":["*"]}`)
		var channels []string // many, because the stale node cannot reach the third that it takes for its own
		for i := range 16 {
			channels = append(channels, fmt.Sprint("private:", i))
		}
		reader := app.MustOpen("ably/websocket", nodetest.Ann, channels...)
		bob := app.MustOpen("centrifugo/websocket", nodetest.User{ID: "bob"})
		disk := c.Nodes[(leader+1)%3].Disk
		disk.OnWrite(func(raftstore.Write) (time.Duration, error) { return 20 * time.Second, nil })
		defer disk.OnWrite(nil)
		app.Change("POST", keyPath(stale)+"/revoke", "")
		time.Sleep(6 * time.Second)
		for _, entry := range []string{"ably/rest", "centrifugo/http_api", "centrifugo/grpc_api", "pusher/http_api"} {
			backend := stale.MustOpen(entry, nodetest.Ann)
			for _, channel := range channels {
				if backend.Publish(channel, "from the stale node") == nil {
					t.Errorf("%s: a publish to %s is accepted", entry, channel)
				}
			}
		}
		stale.CentrifugoAPI("disconnect", `{"user":"bob"}`)
		if text, err := reader.Collect(time.Second); err != nil || strings.Contains(text, "stale node") {
			t.Errorf("a client of another node received %s, %v", text, err)
		}
		app.Must(bob.Usable())
	})
}

// slowBodies sends the headers of each request at once, and its body after a delay.
type slowBodies struct {
	http.RoundTripper
	delay time.Duration
}

func (s slowBodies) RoundTrip(r *http.Request) (*http.Response, error) {
	slow := r.Clone(r.Context())
	body, w := io.Pipe()
	slow.Body = body
	time.AfterFunc(s.delay, func() {
		_, err := io.Copy(w, r.Body)
		w.CloseWithError(err)
	})
	return s.RoundTripper.RoundTrip(slow)
}

func TestASlowRequestDoesNotReachTheNextApp(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		for _, entry := range []string{"ably/rest", "centrifugo/http_api", "pusher/http_api"} {
			c.Go(entry, func(a *nodetest.App) {
				former := *a.CreateWithAllDialects()
				former.HTTP = &http.Client{Transport: slowBodies{a.HTTP.Transport, 20 * time.Second}}
				backend, published := former.MustOpen(entry, nodetest.Ann), make(chan error, 1)
				a.Must(backend.Publish("private:a", "in time"))
				go func() { published <- backend.Publish("private:a", "late") }()
				time.Sleep(time.Second)
				a.Change("DELETE", "", "")
				a.Secret += "-next"
				a.CreateWithAllDialects()
				a.Refused(<-published, "401")
			})
		}
	})
}
