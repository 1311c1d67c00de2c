package node

import (
	"context"
	"net"
	"net/http"
	"time"

	sdk "innkeeper/cmd/internal/client"
	"innkeeper/transport/ably/wire"
)

// guest is a client that comes back to its gateway whenever it is cut off.
type guest struct {
	*sdk.Client
	sdk.Ignore
	w     *world
	close context.CancelFunc
}

// guestReturns is how long guests wait before they come back.
const guestReturns = 200 * time.Millisecond

func (w *world) newGuest(ip string, at *machine) *guest {
	ctx, stop := context.WithCancel(context.Background())
	host := w.net.Host(ip)
	g := &guest{w: w, close: stop}
	g.Client = sdk.New(sdk.Options{
		Endpoint: sdk.Endpoint{Key: rootKey, HTTP: &http.Client{Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext:       func(ctx context.Context, _, addr string) (net.Conn, error) { return host.Dial(ctx, addr) },
		}}},
		Next:  func() string { return at.ip + ":80" },
		Retry: func(bool) time.Duration { return guestReturns },
		On:    g,
	})
	g.Connect()
	w.wg.Go(func() { g.Run(ctx) })
	return g
}

// Attached implements client.Events.
func (g *guest) Attached(ch *sdk.Channel, _ *wire.ProtocolMessage, _ bool) {
	if g.w.about(ch.Name) && !g.w.durable() {
		g.w.t.Errorf("%s is confirmed, and no majority has on disk that it is occupied", ch.Name)
	}
}

// Failed implements client.Events.
func (g *guest) Failed(format string, args ...any) { g.w.t.Errorf(format, args...) }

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
	g.w.t.Helper()
	g.w.until("confirmed attach to "+name, func() bool {
		g.Lock()
		defer g.Unlock()
		ch := g.Channel(name)
		return ch != nil && ch.IsAttached()
	})
}
