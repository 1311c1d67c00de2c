package node_test

import (
	"context"
	"sync"
	"time"

	sdk "innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/transport/ably/wire"
)

// guest is a client that comes back to its gateway whenever it is cut off.
type guest struct {
	*sdk.Client
	sdk.Ignore
	w     *world
	close func()
}

// guestReturns is how long guests wait before they come back.
const guestReturns = 200 * time.Millisecond

func (w *world) newGuest(at *nodetest.Node) *guest {
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	g := &guest{w: w, close: func() {
		stop()
		running.Wait()
	}}
	g.Client = sdk.New(sdk.Options{
		Endpoint: sdk.Endpoint{Key: nodetest.DemoKey, HTTP: w.Demo().HTTP},
		Next:     func() string { return nodetest.NodeIP(at.Index) + nodetest.ClientPort },
		Retry:    func(bool) time.Duration { return guestReturns },
		On:       g,
	})
	g.Connect()
	running.Go(func() { g.Run(ctx) })
	return g
}

// Attached implements client.Events.
func (g *guest) Attached(ch *sdk.Channel, _ *wire.ProtocolMessage, _ bool) {
	if g.w.about(ch.Name) && !g.w.durable() {
		g.w.T.Errorf("%s is confirmed, and no majority has on disk that it is occupied", ch.Name)
	}
}

// Failed implements client.Events.
func (g *guest) Failed(format string, args ...any) { g.w.T.Errorf(format, args...) }

func (g *guest) attach(name string) {
	g.Lock()
	defer g.Unlock()
	g.Attach(name, 0)
}

func (g *guest) detach(name string) {
	g.Lock()
	defer g.Unlock()
	g.Detach(name)
}

// holds waits until an attach is confirmed.
func (g *guest) holds(name string) {
	g.w.T.Helper()
	g.w.until("confirmed attach to "+name, func() bool {
		g.Lock()
		defer g.Unlock()
		ch := g.Channel(name)
		return ch != nil && ch.IsAttached()
	})
}
