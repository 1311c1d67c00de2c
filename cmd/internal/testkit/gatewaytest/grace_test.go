package gatewaytest

import (
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/ably/wire"
	"innkeeper/transport/gateway"
	"innkeeper/transport/web/arrivals"
)

// TestClientsStayForTheirGrace: while the lease is expected back nobody is sent away, and clients that come wait. When it is
// back in time, nobody has noticed; else all go, as without a grace. A node that stops waits for nothing.
func TestClientsStayForTheirGrace(t *testing.T) {
	for _, tc := range []struct {
		what string
		then func(g *gateway.Gateway)
		stay bool
		took time.Duration // until they are sent away
	}{
		{"the lease comes back", func(g *gateway.Gateway) { g.Fence(true) }, true, 0},
		{"it does not", func(*gateway.Gateway) {}, false, 3500 * time.Millisecond},
		{"the node stops", func(g *gateway.Gateway) { g.Refuse() }, false, 2500 * time.Millisecond},
	} {
		t.Run(tc.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				grace := 3500 * time.Millisecond
				w := newWorld(t, false, func(c *gateway.Config) { c.Grace = func() time.Duration { return grace } })
				defer w.close()
				c := w.connect("format=json")
				c.attach("room", nil)
				began := time.Now()
				w.g.Fence(false)
				time.Sleep(2 * time.Second)
				synctest.Wait()
				late := w.open("format=json")
				time.Sleep(time.Second / 2)
				c.quiet() // answers the ping of a full second, which through a pipe would hold up what follows
				tc.then(w.g)
				if !tc.stay {
					c.expect(wire.ActionDisconnected)
					if took := time.Since(began); took != tc.took {
						t.Errorf("sent away after %v, want %v", took, tc.took)
					}
					c.ends()
					return
				}
				late.expect(wire.ActionConnected)
				time.Sleep(time.Second)
				c.quiet()
				c.close()
				late.close()
			})
		})
	}
}

// TestBrakeHoldsFrames: what clients say waits for the brake, and nothing of it is lost.
func TestBrakeHoldsFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var brake arrivals.Brake
		w := newWorld(t, false, func(c *gateway.Config) { c.Brake = &brake })
		defer w.close()
		c := w.connect("format=json")
		brake.Set(true)
		began := time.Now()
		go func() {
			time.Sleep(2 * time.Second)
			brake.Set(false)
		}()
		c.attach("room", nil)
		if took := time.Since(began); took != 2*time.Second {
			t.Errorf("attached after %v", took)
		}
		c.close()
	})
}
