package gatewaytest

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/ably/wire"
	"innkeeper/transport/gateway"
)

// answered returns the first frame that a client gets, and how long that took.
func answered(c *client) (*wire.ProtocolMessage, time.Duration) {
	c.t.Helper()
	begun := time.Now()
	return c.next(), time.Since(begun)
}

// refusedAfter fails unless a new connection is sent to other hosts after this time.
func (w *world) refusedAfter(query string, want time.Duration) {
	w.t.Helper()
	c := w.open(query)
	pm, took := answered(c)
	if pm.Action != wire.ActionDisconnected || pm.Error.Code != 80003 || pm.Error.StatusCode != 503 {
		w.t.Errorf("got %v, error %v", pm.Action, pm.Error)
	}
	if took != want {
		w.t.Errorf("refused after %v, want %v", took, want)
	}
	c.ends()
}

// Clients that a short fence has sent away are taken in by their next attempt, and resume.
func TestConnectionWaitsForTheLease(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		a := w.open(format)
		first := a.expect(wire.ActionConnected)
		w.g.Fence(false)
		a.expect(wire.ActionDisconnected)
		a.ends()
		back, fresh := w.open(format+"&resume="+first.Details.ConnectionKey), w.open(format)
		wrong := w.open(format + "&key=demo.root:wrong")
		time.Sleep(2 * time.Second)
		w.g.Fence(true)
		pm, took := answered(back)
		if pm.Action != wire.ActionConnected || pm.ConnectionID != first.ConnectionID || pm.Error != nil || took != 0 {
			t.Errorf("got %v %q, error %v, after %v", pm.Action, pm.ConnectionID, pm.Error, took)
		}
		fresh.expect(wire.ActionConnected)
		wrong.expect(wire.ActionError)
		for _, c := range []*client{back, fresh} {
			c.attach("room", nil)
			time.Sleep(2 * fencePatience) // no deadline is left over
			c.quiet()
			c.close()
		}
	})
}

// A node that stays without a lease sends clients elsewhere: the later, the sooner.
func TestWaitForTheLeaseEnds(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		w.g.Fence(false)
		w.refusedAfter(format, fencePatience)
		w.g.Fence(false) // said again, which is no new fence
		time.Sleep(fenceRecent)
		w.refusedAfter(format, fencePace)
		w.g.Fence(true)
		w.connect(format).close()
		w.g.Fence(false)
		w.refusedAfter(format, fencePatience)
	})
}

func TestStopEndsTheWaitForTheLease(t *testing.T) {
	for name, stop := range map[string]func(g *gateway.Gateway){
		"refuse": (*gateway.Gateway).Refuse,
		"drain":  func(g *gateway.Gateway) { g.Drain(context.Background(), 0) },
		"close":  (*gateway.Gateway).Close,
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, w *world, format string) {
				w.g.Fence(false)
				c := w.open(format)
				synctest.Wait()
				var stopped sync.WaitGroup
				defer stopped.Wait()
				stopped.Go(func() { stop(w.g) })
				if pm, took := answered(c); pm.Action != wire.ActionDisconnected || took != 0 {
					t.Errorf("got %v after %v", pm.Action, took)
				}
				c.ends()
				if name != "close" {
					w.refusedAfter(format, 0)
				}
			})
		})
	}
}

// A client that closes while it waits is answered at once.
func TestClientThatClosesDoesNotWait(t *testing.T) {
	bubble(t, func(t *testing.T, w *world, format string) {
		w.g.Fence(false)
		c := w.open(format)
		c.send(wire.AppendHeartbeat(nil, c.f, "early"))
		if pm, took := answered(c); pm.Action != wire.ActionDisconnected || took != 0 {
			t.Errorf("got %v after %v", pm.Action, took)
		}
		c.ends()
	})
}
