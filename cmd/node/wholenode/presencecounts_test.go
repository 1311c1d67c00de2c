package wholenode

import (
	"fmt"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

// TestPresenceCountsOfALargeChannel measures the cost of counting in bytes from the owner to the gateway node.
func TestPresenceCountsOfALargeChannel(t *testing.T) {
	const clients, users = 1500, 500
	nodetest.Run(t, nodetest.Options{Gateways: 1}, func(c *nodetest.Cluster) {
		app := c.App().CreateWithAllDialects().On(1)
		app.Change("PUT", "/dialects/centrifugo", app.CentrifugoSettings(
			`{"namespaces":[{"name":"presence","presence":true,"allow_presence_for_subscriber":true,`+nodetest.OpenToClients+`}]}`))
		time.Sleep(nodetest.Spread)
		sessions := make([]*nodetest.Session, clients)
		for i := range sessions {
			sessions[i] = app.MustOpen("centrifugo/websocket", nodetest.User{ID: fmt.Sprint("user", i%users)}, "presence:room")
		}
		c.Network.Delay(nodetest.NodeIP(0), nodetest.NodeIP(1), time.Millisecond, 0)
		cost := func(what string, maxBytes int64, requests func()) {
			before := c.Network.Sent(nodetest.NodeIP(0), nodetest.NodeIP(1))
			requests()
			sent := c.Network.Sent(nodetest.NodeIP(0), nodetest.NodeIP(1)) - before
			t.Logf("%s: %d bytes", what, sent)
			if sent > maxBytes {
				t.Errorf("%s: the owner sent %d bytes, want at most %d", what, sent, maxBytes)
			}
		}
		// Sending all members once takes about 220 KB.
		perClient, forBackends := int64(100), int64(10<<10)

		cost("presence_stats of every client", clients*perClient, func() {
			for _, s := range sessions {
				app.Must(s.Send(`{"id":3,"presence_stats":{"channel":"presence:room"}}`))
			}
			for _, s := range sessions {
				app.Must(s.Await(`"id":3`, `"error":`))
				app.Expect(s.Last, `"num_clients":1500,"num_users":500`)
			}
		})

		app.MustOpen("centrifugo/websocket", nodetest.User{ID: "late"}, "presence:room")
		cost("the server APIs", forBackends, func() {
			stats, err := app.CentrifugoAPI("presence_stats", `{"channel":"presence:room"}`)
			app.Must(err)
			app.Expect(stats, `"num_clients":1501`, `"num_users":501`)
			pusher := func(method, path string, params map[string]string, body string) {
				_, answer, err := app.Pusher().Call(app.Context, method, path, params, body)
				app.Must(err)
				app.Expect(answer, `"user_count":501`)
			}
			pusher("GET", "/channels/presence-room", map[string]string{"info": "user_count"}, "")
			pusher("GET", "/channels", map[string]string{"info": "user_count", "filter_by_prefix": "presence-"}, "")
			pusher("POST", "/events", nil, `{"channel":"presence-room","name":"e","data":"x","info":"user_count"}`)
		})
	})
}
