package wholenode

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node"
	"innkeeper/transport/limits/resources"
)

func TestTheAppWithTheMostSubscriptionsIsRefusedFirst(t *testing.T) {
	const limit = 64 << 20
	guard, sample := resources.Simulated(limit, limit*70/100-limit/80) // less is left for clients than large apps must leave
	nodetest.Run(t, nodetest.Options{Tune: func(_ int, o *node.Options) { o.Resources = guard }, Manual: true}, func(c *nodetest.Cluster) {
		go sample(c.T.Context())
		c.Start()
		time.Sleep(70 * time.Second) // a node has higher thresholds for a minute after the members have changed
		large := c.App().CreateWithAllDialects()
		charged := func(bytes int) {
			large.Eventually("the app is charged", func() error {
				metrics, _ := large.Admin("GET", "/metrics", "")
				if line := fmt.Sprintf(`app_memory_bytes{app=%q,role="clients"} %d`+"\n", large.ID, bytes); !strings.Contains(metrics, line) {
					return errors.New("no metric " + line)
				}
				return nil
			})
		}
		var sessions []*nodetest.Session
		for len(sessions) < 100 {
			s, err := large.Open("ably/websocket", nodetest.Ann, "a", "b", "c", "d", "e")
			if err != nil {
				large.Refused(err, "50004", "share of this node's memory")
				s.Close()
				break
			}
			sessions = append(sessions, s)
			time.Sleep(100 * time.Millisecond)
		}
		large.Must(sessions[0].Ask(`"action":13,`, "", `{"action":12,"channel":"a"}`))
		charged(len(sessions)*(4096+5*600) - 600)
		for i := 0; sessions[0].Ask(`"action":11,`, "50004", `{"action":10,"channel":"more%d"}`, i) == nil; i++ {
			if i > 20 {
				large.Fatalf("subscriptions are not refused")
			}
		}
		large.AwaitStatus("clients of the app "+large.ID, true)
		for _, e := range nodetest.Entries {
			if s, err := e.Open(large, nodetest.Ann, "private:a"); err == nil && s.Messages != nil {
				t.Errorf("%s: the large app is admitted", e.Name)
			}
			time.Sleep(time.Second)
			_, err := e.Open(c.App().CreateWithAllDialects(), nodetest.Ann, "private:a")
			large.Must(err)
		}
		for _, s := range sessions[1:] {
			s.Close()
		}
		time.Sleep(nodetest.Spread)
		large.MustOpen("ably/websocket", nodetest.Ann, "a")
	})
}
