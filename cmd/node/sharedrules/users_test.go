package sharedrules

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestSimultaneousJoinsStayWithinTheMemberLimit(t *testing.T) {
	run(t, 3, nil, func(c *cluster) {
		for _, nodes := range []int{1, 3} {
			c.task(fmt.Sprint(nodes, " nodes"), func(a *app) {
				const subscribe = `{"id":2,"subscribe":{"channel":"presence:a"}}`
				a.createWithAllDialects().change("PATCH", "/limits", `{"presenceMembers":{"hard":4}}`)
				time.Sleep(spread)
				var clients []*session
				for i := range 9 {
					clients = append(clients, a.on(i%nodes).mustOpen("centrifugo/websocket", user{id: fmt.Sprint("user", i)}))
				}
				refusals := make([]error, len(clients))
				var joining sync.WaitGroup
				for i, s := range clients {
					joining.Go(func() { refusals[i] = s.ask(`"subscribe"`, `"error"`, subscribe) })
				}
				joining.Wait()
				members := 0
				for i, s := range clients { // SDKs repeat the request, because the error is temporary
					if refusals[i] != nil && nodes > 1 {
						a.refused(refusals[i], `"temporary":true`)
						refusals[i] = s.ask(`"subscribe"`, `"error"`, subscribe)
					}
					if refusals[i] == nil {
						members++
					}
				}
				stats, err := a.centrifugoAPI("presence_stats", `{"channel":"presence:a"}`)
				if a.must(err); members != 4 || !strings.Contains(stats, `"num_clients":4`) {
					a.fatalf("%d clients have joined, and the statistics are %s", members, stats)
				}
			})
		}
	})
}

func TestAPusherConnectionBelongsToEachOfItsUsers(t *testing.T) {
	run(t, 1, nil, func(c *cluster) {
		c.task("users", func(a *app) {
			s := a.createWithAllDialects().mustOpen("pusher/websocket", user{id: "first"}, "presence:a", "private:a")
			bystander := a.mustOpen("pusher/websocket", user{id: "first"}, "presence:a")
			a.must(a.subscribe(s, "presence-b", "presence-b", `{"user_id":7}`))
			a.must(s.send(`{"event":"pusher:unsubscribe","data":{"channel":"presence-b"}}`))
			found, err := a.admin("GET", "/connections?client_id=7", "")
			a.must(err)
			a.expect(strings.Join(strings.Fields(found), ""), `"total":1`, `"client_id":"first"`, `"other_client_ids":["7"]`)
			_, _, err = a.pusher().Call(a.ctx, "POST", "/users/7/terminate_connections", nil, "{}")
			a.must(err)
			a.refused(ended(s, spread), "4009")
			a.must(bystander.usable())
		})
	})
}

func TestBlocksApplyOnAllNodesUntilTheyEnd(t *testing.T) {
	run(t, 3, nil, func(c *cluster) {
		c.task("blocks", func(a *app) {
			const path = "/blocks/a%2Fb%20%C3%A9"
			who := user{id: "a/b é"}
			connect := func(wantRefusal bool) {
				a.t.Helper()
				for i, entry := range []string{"ably/websocket", "centrifugo/websocket", "pusher/websocket"} {
					if _, err := a.on(i).open(entry, who, "presence:a"); (err != nil) != wantRefusal {
						a.fatalf("%s: %v", entry, err)
					}
				}
			}
			s := a.createWithAllDialects().on(2).mustOpen("centrifugo/websocket", who)
			a.expect(a.change("PUT", path, `{"duration":"10s"}`), `"expires"`)
			a.refused(ended(s, 100*time.Millisecond), "3503")
			connect(true)
			time.Sleep(10 * time.Second)
			connect(false)

			a.change("PUT", path, "")
			a.expect(a.change("GET", "/blocks", ""), who.id)
			connect(true)
			a.change("DELETE", path, "")
			connect(false)

			a.change("PUT", path, "{}")
			a.change("DELETE", "", "")
			a.createWithAllDialects()
			connect(false)

			for request, want := range map[[3]string]string{
				{"DELETE", a.id + path, ""}:                 "status 404",
				{"PUT", "unknown" + path, ""}:               "status 404",
				{"PUT", a.id + "/blocks/*", ""}:             "not a user ID",
				{"PUT", a.id + path, `{"duration":"soon"}`}: "such as 30m",
			} {
				_, err := a.admin(request[0], "/v1/apps/"+request[1], request[2])
				a.refused(err, want)
			}
		})
	})
}
