package wholenode

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/raftstore"
)

// lateChannels is enough channels for every node to own one.
const lateChannels = 24

// withLateSender runs a test with a Centrifugo client on one follower. The test delays its frames on the way to the other follower.
func withLateSender(t *testing.T, test func(c *nodetest.Cluster, a tenant, client *nodetest.Session, sender, owner *nodetest.Node)) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		time.Sleep(2 * nodetest.Spread) // the partitions have moved to all nodes
		leader := c.Leader().Index
		a, sender, owner := tenant{c.App().CreateWithAllDialects().On(leader)}, c.Nodes[(leader+1)%3], c.Nodes[(leader+2)%3]
		test(c, a, a.On(sender.Index).MustOpen("centrifugo/websocket", nodetest.Ann), sender, owner)
	})
}

// A removal does not ask a member that was declared dead. If its disk was the reason, it keeps running, and its publishes still wait.
func TestPublishesOfASuspendedNodeDoNotReachTheNextApp(t *testing.T) {
	withLateSender(t, func(c *nodetest.Cluster, a tenant, client *nodetest.Session, sender, owner *nodetest.Node) {
		sender.Disk.OnWrite(func(raftstore.Write) (time.Duration, error) { return 9 * time.Second, nil })
		defer sender.Disk.OnWrite(nil)
		owner.Kill() // the sender learns of the next owners only when its disk recovers
		for i := range lateChannels {
			a.Must(client.Send(fmt.Sprintf(`{"id":%d,"publish":{"channel":"room%d","data":%q}}`, 10+i, i, former)))
		}
		owner.Start()
		a.Eventually("the app is deleted", func() error {
			_, err := a.Admin("DELETE", "/v1/apps/"+a.ID, "")
			if err != nil && strings.Contains(err.Error(), "status 404") {
				return nil // an earlier attempt has succeeded
			}
			return err
		})
		sender.Disk.OnWrite(nil) // the write that has begun still takes its time
		a.awaitAdmin("/v1/removals", a.ID, false)
		a.Create()
		time.Sleep(10 * time.Second)
		for i := range lateChannels {
			if history := a.must(a.rest("GET", fmt.Sprintf("/channels/room%d/messages", i), "")); strings.Contains(history, former) {
				a.Fatalf("the next app has a message of the deleted one: %s", history)
			}
		}
	})
}

// The sender waits for no answer to a registration once its client is gone, but the frame is still on its way.
func TestFramesOnASlowLinkDoNotReachTheNextApp(t *testing.T) {
	withLateSender(t, func(c *nodetest.Cluster, a tenant, client *nodetest.Session, sender, owner *nodetest.Node) {
		from, to := nodetest.NodeIP(sender.Index), nodetest.NodeIP(owner.Index)
		c.Network.DelayOneWay(from, to, 4*time.Second) // less than the timeout of a link
		for i := range lateChannels {
			a.Must(client.Send(fmt.Sprintf(`{"id":%d,"subscribe":{"channel":"%s%d"}}`, 10+i, former, i)))
		}
		time.Sleep(10 * time.Millisecond)
		a.Change("DELETE", "", "")
		time.Sleep(10 * time.Millisecond)
		c.Network.DelayOneWay(from, to, 0)
		a.awaitAdmin("/v1/removals", a.ID, false)
		a.Create()
		time.Sleep(10 * time.Second)
		if events := a.must(a.rest("GET", "/events", "")); strings.Contains(events, former) {
			a.Fatalf("the next app has events of the deleted one: %s", events)
		}
	})
}

// A removal needs a round trip from each member to every owner, also from members that own nothing or are leaving.
func TestRemovalFinishesWithGatewayAndStoppingNodes(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1}, func(c *nodetest.Cluster) {
		a := tenant{c.App().CreateWithAllDialects().On(0)}
		a.Change("DELETE", "", "")
		a.Must(c.Nodes[2].Stop())
		a.awaitAdmin("/v1/removals", a.ID, false)
	})
}
