package wholenode

import (
	"fmt"
	"net/url"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

// A follower without readers gets events with its next heartbeat (decision 0293). One that is polled must get them immediately, although
// no request ever waits there.
func TestPollsWithoutWaitFindNewEventsOnEveryNode(t *testing.T) {
	const (
		nodes = 3
		// promptLimit allows for two commit timeouts and the network. Heartbeats are 100 ms apart.
		promptLimit = 60 * time.Millisecond
	)
	nodetest.Run(t, nodetest.Options{Nodes: nodes}, func(c *nodetest.Cluster) {
		a := c.App().Create()
		poll := func(node int) (string, error) {
			return a.Call("GET", a.On(node).URL("/events?after=0&key="+url.QueryEscape(a.Key)), "")
		}
		for node := range nodes {
			a.Eventually("the node answers a poll", func() error {
				_, err := poll(node)
				return err
			})
		}
		time.Sleep(nodetest.Spread)
		for round := range 20 {
			time.Sleep(time.Duration(round) * 7 * time.Millisecond) // reaches all moments between two heartbeats
			channel := fmt.Sprint("room", round)
			a.MustOpen("ably/websocket", nodetest.User{WithKey: true}, channel)
			time.Sleep(promptLimit)
			for node := range nodes {
				events, err := poll(node)
				a.Must(err)
				a.Expect(events, `"`+channel+`"`)
			}
		}
	})
}
