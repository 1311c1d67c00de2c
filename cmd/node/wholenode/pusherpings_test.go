package wholenode

import (
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

var browserHandshake = []string{
	"Origin", "https://shop.example.com", "User-Agent", "Mozilla/5.0 (X11; Linux x86_64)", "Cache-Control", "no-cache", "Pragma", "no-cache",
}

func TestOnlyBrowsersMustAnswerPusherPings(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		strict, lenient := c.App().CreateWithAllDialects(), c.App().CreateWithAllDialects()
		lenient.Change("PATCH", "/dialects/pusher", `{"require_pong":false}`)
		clients := []struct {
			name    string
			app     *nodetest.App
			header  []string
			closed  bool
			session *nodetest.Session
		}{
			{name: "a copied URL", app: strict},
			{name: "with Origin", app: strict, header: browserHandshake[:2]},
			{name: "with a browser's User-Agent", app: strict, header: browserHandshake[:4]},
			{name: "Node's own WebSocket", app: strict, header: []string{"Origin", "https://shop.example.com", "User-Agent", "node", "Pragma", "no-cache"}},
			{name: "a browser", app: strict, header: browserHandshake, closed: true},
			{name: "a browser whose proxy drops Pragma", app: strict, header: browserHandshake[:6], closed: true},
			{name: "a browser without the requirement", app: lenient, header: browserHandshake},
		}
		for i, client := range clients {
			session, err := client.app.Dial("/app/"+client.app.ID+"?protocol=7&client=js&version=8.4.0", true, client.header...)
			client.app.Must(err)
			client.app.Must(session.Await("connection_established", nodetest.PusherFailure))
			clients[i].session = session
		}
		time.Sleep(time.Minute)
		for _, client := range clients {
			if client.closed {
				client.app.Refused(ended(client.session, time.Second), "4201")
			} else if seen, err := client.session.Collect(time.Second); seen != "" || err != nil {
				t.Errorf("%s: received %q, %v", client.name, seen, err)
			}
		}
	})
}
