package wholenode

import (
	"fmt"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

func TestDisabledMessageRuleLosesNothing(t *testing.T) {
	for _, c := range []struct {
		nodes   int
		pause   time.Duration
		restart bool
	}{{1, 5 * time.Second, false}, {1, 4 * time.Minute, true}, {3, 5 * time.Second, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			nodetest.Run(t, nodetest.Options{Nodes: c.nodes}, func(cluster *nodetest.Cluster) {
				a, target := cluster.App().Create(), &inbox{}
				cluster.Backend.Handle("/inbox", target)
				change := func(method, path, body string) {
					a.Change(method, path, body)
					time.Sleep(nodetest.Spread)
				}
				change("POST", "/rules", `{"id":"all","source":"channel.message","target":{"url":"`+messageRule.Target.URL+`"}}`)
				want := publishTexts(a, "before", 2, 2)
				target.await(a, want)
				change("PATCH", "/rules/all", `{"enabled":false}`)
				meanwhile := publishTexts(a, "meanwhile", 8, 4)
				time.Sleep(c.pause)
				if c.restart {
					restartAll(a, true)
				}
				target.await(a, want)
				change("PATCH", "/rules/all", `{"enabled":true}`)
				target.await(a, append(want, meanwhile...))
			})
		})
	}
}
