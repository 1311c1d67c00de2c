package wholenode

import (
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

func TestAnAppThatLeavesTheFileDeliversItsLastEvents(t *testing.T) {
	shop := func(cfg *config.Config) {
		withShop("first")(cfg)
		for source := range bothEvents {
			target := config.Target{URL: "http://" + nodetest.BackendAddr + "/" + source, Format: "innkeeper", Timeout: new(config.DefaultTargetTimeout)}
			cfg.Apps[1].Rules = append(cfg.Apps[1].Rules, config.Rule{ID: source, Source: "channel." + source, Target: target})
		}
	}
	nodetest.Run(t, nodetest.Options{Configure: shop}, func(c *nodetest.Cluster) {
		a, backends := shopOf(c), map[string]*plainBackend{}
		for source := range bothEvents {
			backends[source] = &plainBackend{}
			c.Backend.Handle("/"+source, backends[source])
		}
		a.MustOpen("ably/websocket", nodetest.Ann, "presence:room")
		time.Sleep(3 * time.Second)
		a.Must(c.Nodes[0].Reload(withShop("")))
		time.Sleep(10 * time.Second)
		expectVisits(t, backends, 1)
		time.Sleep(time.Minute)
		a.awaitAdmin("/rules", `"shop"`, false)
	})
}
