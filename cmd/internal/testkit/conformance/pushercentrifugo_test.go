package conformance

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"innkeeper/cmd/node/config"
)

func TestPusherAndCentrifugo(t *testing.T) {
	const name = "presence-mixed"
	centrifugo := func(cfg *config.Config) {
		cfg.Apps[0].Centrifugo = map[string]any{
			"client": map[string]any{"token": map[string]any{"hmac_secret_key": "secret"}},
			"channel": map[string]any{"namespaces": []any{map[string]any{
				"name": "presence", "presence": true, "join_leave": true, "force_push_join_leave": true,
				"allow_publish_for_subscriber": true,
			}}},
		}
	}
	runPusher(t, centrifugo, pusherCheck{"messages and presence", func(e pusherEnv) {
		ctx, cancel := context.WithTimeout(e.t.Context(), time.Minute)
		defer cancel()
		await := func(c *websocket.Conn, parts ...string) {
			for missing := true; missing; {
				_, frame, err := c.Read(ctx)
				if err != nil {
					e.fatalf("no frame with %q: %v", parts, err)
				}
				missing = false
				for _, part := range parts {
					missing = missing || !strings.Contains(string(frame), part)
				}
			}
		}
		subscribe := func(token string) *websocket.Conn {
			c, _, err := websocket.Dial(ctx, "ws://"+e.at(0)+"/connection/websocket", &websocket.DialOptions{HTTPClient: e.backend(0).HTTP})
			e.must(err)
			e.must(c.Write(ctx, websocket.MessageText, []byte(`{"id":1,"connect":{"token":"`+token+`"}}`+"\n"+`{"id":2,"subscribe":{"channel":"presence:mixed"}}`)))
			await(c, `"id":2`, `"subscribe"`)
			return c
		}
		token := func(user string) string {
			caps := []m{{"channels": []string{"presence:mixed"}, "allow": []string{"sub"}}}
			return sign("secret", m{"typ": "JWT", "alg": "HS256"}, m{"sub": user, "info": m{"n": 1}, "caps": caps})
		}
		anonymous, cora, p := subscribe(token("")), subscribe(token("cora")), e.join(1)
		defer anonymous.CloseNow()
		defer cora.CloseNow()

		members := p.enter(name, `{"user_id":"pia","user_info":{"n":2}}`)
		e.ok("the list has both users and no anonymous member", len(members) == 2 && string(members["cora"]) == `{"n":1}`)
		e.answered(200, `{"users":[{"id":"cora"},{"id":"pia"}]}`)(e.get("/channels/"+name+"/users", nil))
		await(cora, `"join"`, `"user":"pia"`, `{"n":2}`)
		p.send("client-wave", name, map[string]int{"n": 3})
		await(cora, `"data":{"n":3}`, `"name":"client-wave"`)
		e.must(cora.Write(ctx, websocket.MessageText, []byte(`{"id":3,"publish":{"channel":"presence:mixed","data":{"n":4}}}`)))
		p.expectData("message", name, `{"n":4}`)
		cora.CloseNow()
		p.expectData(pusherRemoved, name, `{"user_id":"cora"}`)
	}})
}
