package wholenode

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

func TestSimultaneousJoinsStayWithinTheMemberLimit(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		for _, nodes := range []int{1, 3} {
			c.Go(fmt.Sprint(nodes, " nodes"), func(a *nodetest.App) {
				const subscribe = `{"id":2,"subscribe":{"channel":"presence:a"}}`
				a.CreateWithAllDialects().Change("PATCH", "/limits", `{"presenceMembers":{"hard":4}}`)
				time.Sleep(nodetest.Spread)
				var clients []*nodetest.Session
				for i := range 9 {
					clients = append(clients, a.On(i%nodes).MustOpen("centrifugo/websocket", nodetest.User{ID: fmt.Sprint("user", i)}))
				}
				refusals := make([]error, len(clients))
				var joining sync.WaitGroup
				for i, s := range clients {
					joining.Go(func() { refusals[i] = s.Ask(`"subscribe"`, `"error"`, subscribe) })
				}
				joining.Wait()
				members := 0
				for i, s := range clients { // SDKs repeat the request, because the error is temporary
					if refusals[i] != nil && nodes > 1 {
						a.Refused(refusals[i], `"temporary":true`)
						refusals[i] = s.Ask(`"subscribe"`, `"error"`, subscribe)
					}
					if refusals[i] == nil {
						members++
					}
				}
				stats, err := a.CentrifugoAPI("presence_stats", `{"channel":"presence:a"}`)
				if a.Must(err); members != 4 || !strings.Contains(stats, `"num_clients":4`) {
					a.Fatalf("%d clients have joined, and the statistics are %s", members, stats)
				}
			})
		}
	})
}

func TestAPusherConnectionBelongsToEachOfItsUsers(t *testing.T) {
	nodetest.Run(t, nodetest.Options{}, func(c *nodetest.Cluster) {
		c.Go("users", func(a *nodetest.App) {
			s := a.CreateWithAllDialects().MustOpen("pusher/websocket", nodetest.User{ID: "first"}, "presence:a", "private:a")
			bystander := a.MustOpen("pusher/websocket", nodetest.User{ID: "first"}, "presence:a")
			a.Must(a.Subscribe(s, "presence-b", "presence-b", `{"user_id":7}`))
			a.Must(s.Send(`{"event":"pusher:unsubscribe","data":{"channel":"presence-b"}}`))
			found, err := a.Admin("GET", "/connections?client_id=7", "")
			a.Must(err)
			a.Expect(strings.Join(strings.Fields(found), ""), `"total":1`, `"client_id":"first"`, `"other_client_ids":["7"]`)
			_, _, err = a.Pusher().Call(a.Context, "POST", "/users/7/terminate_connections", nil, "{}")
			a.Must(err)
			a.Refused(ended(s, nodetest.Spread), "4009")
			a.Must(bystander.Usable())
		})
	})
}

func TestBlocksApplyOnAllNodesUntilTheyEnd(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		c.Go("blocks", func(a *nodetest.App) {
			const path = "/blocks/a%2Fb%20%C3%A9"
			who := nodetest.User{ID: "a/b é"}
			connect := func(wantRefusal bool) {
				a.T.Helper()
				for i, entry := range []string{"ably/websocket", "centrifugo/websocket", "pusher/websocket"} {
					if _, err := a.On(i).Open(entry, who, "presence:a"); (err != nil) != wantRefusal {
						a.Fatalf("%s: %v", entry, err)
					}
				}
			}
			s := a.CreateWithAllDialects().On(2).MustOpen("centrifugo/websocket", who)
			a.Expect(a.Change("PUT", path, `{"duration":"10s"}`), `"expires"`)
			a.Refused(ended(s, 100*time.Millisecond), "3503")
			connect(true)
			time.Sleep(10 * time.Second)
			connect(false)

			a.Change("PUT", path, "")
			a.Expect(a.Change("GET", "/blocks", ""), who.ID)
			connect(true)
			a.Change("DELETE", path, "")
			connect(false)

			a.Change("PUT", path, "{}")
			a.Change("DELETE", "", "")
			a.CreateWithAllDialects()
			connect(false)

			for request, want := range map[[3]string]string{
				{"DELETE", a.ID + path, ""}:                 "status 404",
				{"PUT", "unknown" + path, ""}:               "status 404",
				{"PUT", a.ID + "/blocks/*", ""}:             "not a user ID",
				{"PUT", a.ID + path, `{"duration":"soon"}`}: "such as 30m",
			} {
				_, err := a.Admin(request[0], "/v1/apps/"+request[1], request[2])
				a.Refused(err, want)
			}
		})
	})
}
