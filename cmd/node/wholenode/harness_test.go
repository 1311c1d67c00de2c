package wholenode

import (
	"testing"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

// The tests of package nodetest are here, because every test program that links a node adds several seconds to a run.

func TestClientsOfAllDialectsSurviveNodeRestarts(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		app := c.App().CreateWithAllDialects()
		c.Leader().Kill()
		c.Start()
		app.Must(c.Nodes[1].Stop())
		c.Start()
		var readers []*nodetest.Session
		for i, entry := range []string{"ably/websocket", "centrifugo/websocket", "pusher/websocket"} {
			readers = append(readers, app.On(i).MustOpen(entry, nodetest.Ann, "private:orders"))
		}
		backend := app.MustOpen("centrifugo/http_api", nodetest.Ann)
		app.Must(backend.Publish("private:orders", "first"))
		app.Must(backend.Publish("private:orders", "second"))
		for _, reader := range readers {
			reader.Expect("second", "first")
		}
	})
}

func TestOnlySilentClientsMissTheirPings(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		app := c.Demo()
		app.Must(c.Nodes[0].Reload(func(cfg *config.Config) {
			cfg.Apps = []config.App{{ID: app.ID, Keys: cfg.Apps[0].Keys, Centrifugo: map[string]any{
				"path_prefix": "/demo", "client": map[string]any{"token": map[string]any{"hmac_secret_key": app.Secret}},
			}}}
		}))
		var answering *nodetest.Session
		app.Eventually("the reloaded file is in effect", func() (err error) {
			answering, err = app.Open("centrifugo/websocket", nodetest.Ann)
			return err
		})
		silent := app.MustOpen("centrifugo/websocket", nodetest.User{ID: "bob", Silent: true})
		app.Refused(ended(silent, nodetest.Patience), "3012")
		app.Must(answering.Usable())
	})
}
