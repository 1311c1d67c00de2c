package wholenode

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
)

// repeatableRequests publish one message of five bytes on a channel. A request with the same key is a repetition.
var repeatableRequests = map[string]func(a *nodetest.App, channel, key string) error{
	"Ably message ID": func(a *nodetest.App, channel, key string) error {
		return succeeded(a.Call("POST", a.URL("/channels/"+channel+"/messages?key="+a.Key), fmt.Sprintf(`{"id":"%s:0","data":"12345"}`, key)))
	},
	"Ably idempotency key": func(a *nodetest.App, channel, key string) error {
		return succeeded(a.Call("POST", a.URL("/channels/"+channel+"/messages?idempotencyKey="+key+"&key="+a.Key), `{"data":"12345"}`))
	},
	"Ably batch": func(a *nodetest.App, channel, key string) error {
		return ablyBatch(a, fmt.Sprintf(`{"channels":%q,"messages":{"id":"%s:0","data":"12345"}}`, channel, key))
	},
	"Centrifugo publish": func(a *nodetest.App, channel, key string) error {
		return succeeded(a.CentrifugoAPI("publish", fmt.Sprintf(`{"channel":%q,"data":12345,"idempotency_key":%q}`, channel, key)))
	},
	"Centrifugo broadcast": func(a *nodetest.App, channel, key string) error {
		return succeeded(a.CentrifugoAPI("broadcast", fmt.Sprintf(`{"channels":[%q],"data":12345,"idempotency_key":%q}`, channel, key)))
	},
	"Centrifugo batch": func(a *nodetest.App, channel, key string) error {
		return succeeded(a.CentrifugoAPI("batch", fmt.Sprintf(`{"commands":[{"publish":{"channel":%q,"data":12345,"idempotency_key":%q}}]}`, channel, key)))
	},
}

func (a billedApp) expectBilled(what string, messages uint64) {
	a.T.Helper()
	time.Sleep(3 * usageCommitted)
	if row := a.ownUsage(); row.Messages.Published != messages || row.Bytes.Published != 5*messages {
		a.Fatalf("G8: %s: %d messages with %d bytes are billed, want %d with %d", what, row.Messages.Published, row.Bytes.Published, messages, 5*messages)
	}
}

func TestRepeatedRequestsAreBilledOnce(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1}, func(c *nodetest.Cluster) {
		for name, publish := range repeatableRequests {
			c.Go(name, func(app *nodetest.App) {
				a := billedApp{app.CreateWithAllDialects()}
				time.Sleep(nodetest.Spread)
				for i := range 2 * len(c.Nodes) {
					a.Must(publish(a.On(i%len(c.Nodes)), "private:room", "first"))
					a.Must(publish(a.On((i+1)%len(c.Nodes)), "private:room", "second"))
				}
				a.expectBilled(name, 2)
			})
		}
	})
}

// The owner accepts a publish, but the gateway node fails before it can count or acknowledge it.
func TestPublishThroughAFailedNodeIsBilledOnce(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1}, func(c *nodetest.Cluster) {
		const gateway = 3
		a := billedApp{c.App().CreateWithAllDialects()}
		time.Sleep(nodetest.Spread)
		subscriber := a.MustOpen("ably/websocket", nodetest.Ann, answersChannel)
		client := newAnswerClient(a.App, "", "")
		for client.node != gateway {
			client.connect()
		}
		client.create("first") // afterwards, the gateway sends publishes without waiting for earlier answers
		for core := range gateway {
			c.Network.DelayOneWay(nodetest.NodeIP(core), nodetest.NodeIP(gateway), 500*time.Millisecond)
		}
		client.publish(`{"data":"hello"}`)
		subscriber.Expect("hello")
		var first sync.WaitGroup
		first.Go(func() { repeatableRequests["Ably message ID"](a.On(gateway), answersChannel, "key") })
		subscriber.Expect("12345")
		c.Nodes[gateway].Kill()
		first.Wait()
		a.expectBilled("before the repetitions", 3)

		client.settle()
		a.Must(repeatableRequests["Ably message ID"](a.App, answersChannel, "key"))
		a.expectBilled("after the repetitions", 3)
		if client.repeated != 1 {
			a.Fatalf("the client has repeated %d publishes, want 1", client.repeated)
		}
	})
}

func TestRepeatedPresenceChangeIsBilledOnce(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		a := billedApp{c.App().Create()}
		time.Sleep(nodetest.Spread)
		client := newAnswerClient(a.App, "clientId=ann", "{}")
		enter := fmt.Sprintf(`{"action":14,"channel":%q,"msgSerial":0,"presence":[{"action":2,"data":"here"}]}`, answersChannel)
		client.unanswered = []string{enter}
		for range 3 { // each connection sends it, and ends before the acknowledgment is read
			client.connect()
			time.Sleep(time.Second)
		}
		a.Must(client.session.Await(`"action":1,`, `"error":`))
		if got := a.ownUsage().Presence.Published; got != 1 {
			a.Fatalf("G8: %d presence changes are billed, want 1", got)
		}
	})
}

// Channels move while publishes wait for their replicas, and the client reconnects with unanswered ones.
func TestPublishesDuringMovesAreBilledOnce(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1}, func(c *nodetest.Cluster) {
		a := billedApp{c.App().Create()}
		time.Sleep(nodetest.Spread)
		c.Network.DefaultDelay(10*time.Millisecond, 5*time.Millisecond)
		client := newAnswerClient(a.App, "", "")
		for _, n := range c.Nodes[:3] {
			stopped := make(chan error, 1)
			go func() { stopped <- n.Stop() }()
			for i := 0; len(stopped) == 0; i++ {
				client.publish(`{"data":"12345"}`)
				client.run(5 * time.Millisecond)
				if i%100 == 99 {
					client.connect()
				}
			}
			a.Must(<-stopped)
			client.settle()
			c.Start()
			client.run(10 * time.Second)
		}
		a.expectBilled("after the moves", uint64(len(client.results)))
		if client.repeated == 0 {
			a.Fatalf("no publish was repeated, so the test proves nothing")
		}
	})
}
