package wholenode

import (
	"fmt"
	"net/http"
	"sync/atomic"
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

func TestRuleThatNeverRanCausesNoRepeats(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 1}, func(cluster *nodetest.Cluster) {
		a, target := cluster.App().Create(), &inbox{}
		var requests atomic.Int64
		cluster.Backend.Handle("/inbox", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			target.ServeHTTP(w, r)
		}))
		rest := `"source":"channel.message","target":{"url":"` + messageRule.Target.URL + `"}}`
		a.Change("POST", "/rules", `{"id":"healthy",`+rest)
		a.Change("POST", "/rules", `{"id":"draft","enabled":false,`+rest)
		a.Change("POST", "/rules", `{"id":"edited","enabled":false,`+rest)
		a.Change("PATCH", "/rules/edited", `{"channels":"^chat"}`)
		time.Sleep(nodetest.Spread)
		target.await(a, publishTexts(a, "once", 50, 2))
		time.Sleep(5 * time.Second)
		before := requests.Load()
		restartAll(a, false)
		time.Sleep(time.Minute)
		if repeated := requests.Load() - before; repeated != 0 {
			a.Fatalf("the healthy rule made %d requests after the restart, want none", repeated)
		}
	})
}
