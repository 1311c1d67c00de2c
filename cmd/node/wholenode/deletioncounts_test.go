package wholenode

import (
	"fmt"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/admin"
)

func TestDeletionCountsEachMessageOnce(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Configure: func(cfg *config.Config) { cfg.Cluster.Partitions = 8 }}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		a.control("POST", "/apps/shop/namespaces", `{"id":"kept","persisted":true}`)
		publish := func(namespace string) {
			for i := range 6 {
				_, err := a.Call("POST", a.URL(fmt.Sprintf("/channels/%s:%d/messages?key=%s", namespace, i, a.Key)),
					`[{"clientId":"ann","data":"x"},{"clientId":"bob","data":"x"},{"clientId":"ann","data":"x"}]`)
				a.Must(err)
			}
		}
		remove := func(selection string) admin.FoundMessages {
			var result struct{ Found admin.FoundMessages }
			answer, err := a.On(c.Leader().Index).Admin("POST", "/messages/delete?app=shop&"+selection, "")
			a.Must(err)
			a.decode(answer, &result)
			return result.Found
		}
		expect := func(selection string, messages, channels int) {
			if got := remove(selection); got != (admin.FoundMessages{Messages: messages, Channels: channels, Complete: true}) {
				c.T.Errorf("%s has found %+v, want %d messages on %d channels", selection, got, messages, channels)
			}
			time.Sleep(time.Millisecond) // the channels apply the deletion
		}
		publish("kept")
		time.Sleep(c.Nodes[0].Config.Channels.Retention + 10*time.Second) // those are now only on disk
		publish("kept")
		publish("memory")
		expect("client_id=Ann", 0, 0)
		expect("client_id=ann&channel=kept:0", 4, 1)
		expect("client_id=ann", 32, 11)
		expect("client_id=ann", 0, 0)
		expect("channel=kept:1", 2, 1)
		expect("channel=memory:1", 1, 1)

		c.Nodes[(c.Leader().Index+1)%3].Kill()
		if got := remove("client_id=nobody"); got.Complete {
			c.T.Errorf("the count is complete without an owner: %+v", got)
		}
		time.Sleep(20 * time.Second)
		expect("client_id=bob", 15, 10)
	})
}
