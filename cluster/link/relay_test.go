package link

import (
	"context"
	"fmt"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/memnet"
)

// mesh runs f on n linked nodes, n1 to nN, that relay for each other.
func mesh(t *testing.T, n int, f func(p *pair, a, b *end)) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		for i := 1; i <= n; i++ {
			p.open(fmt.Sprint("n", i), "b1", "c", func(c *Config) { c.Relay = true })
			for j := 1; j < i; j++ {
				p.meet(fmt.Sprint("n", i), fmt.Sprint("n", j))
			}
		}
		f(p, p.ends["n1"], p.ends["n2"])
	})
}

// cut drops all packets between two nodes.
func (p *pair) cut(a, b string) {
	p.net.Wire(ipOf(a), ipOf(b), memnet.Wiring{There: true, Back: true})
}

func TestTunnelsLeadOnlyToLinkedNodes(t *testing.T) {
	mesh(t, 3, func(_ *pair, a, _ *end) {
		for _, target := range []string{"", "n9", "n2", "10.0.0.1:7901"} {
			conn, err := tunnels{a.Manager}.dialVia(a.ctx, []string{"n2"}, target, serviceProbe)
			if err != nil {
				t.Fatal(err)
			}
			if got, _ := io.ReadAll(conn); len(got) > 0 {
				t.Errorf("a tunnel to %q answers %q", target, got)
			}
			conn.Close()
		}
	})
}

// A link is down until both ends have found a path. If each end kept changing a path that works, they would interrupt each other.
func TestWorkingRelayIsKeptWhileThePeerSearches(t *testing.T) {
	mesh(t, 5, func(p *pair, a, b *end) {
		p.cut("n1", "n2")
		time.Sleep(3 * time.Second)
		via := a.Status("n2").Via
		if len(via) != 1 || a.Session("n2") == 0 {
			t.Fatalf("the link is not relayed: %+v", a.Status("n2"))
		}
		b.peer("n1").stop() // b no longer dials
		for range 100 {
			time.Sleep(pathTick)
			if now := a.Status("n2").Via; !slices.Equal(now, via) {
				t.Fatalf("the path changed from %v to %v", via, now)
			}
		}
	})
}

// When a whole zone is cut off from a peer, its nodes offer to relay for each other until their own pongs are overdue.
func TestStaleOfferDoesNotDelayTheSearch(t *testing.T) {
	for range 8 { // either offer may arrive first
		mesh(t, 4, func(p *pair, a, _ *end) {
			p.cut("n1", "n2")
			p.cut("n3", "n2")
			link, began := a.peer("n2"), time.Now()
			link.reset()
			(&relaySelector{links: a.Manager}).search(link, &pathWatch{})
			if took, via := time.Since(began), a.Status("n2").Via; took > 2*directGrace || !slices.Equal(via, []string{"n4"}) {
				t.Fatalf("after %v, the path is %v, want [n4]", took, via)
			}
		})
	}
}

// The link closes its outbound connection while it holds its mutex, so closing a relayed connection must not need that mutex.
func TestPeerRestartsWhileTheLinkIsRelayed(t *testing.T) {
	mesh(t, 3, func(p *pair, a, _ *end) {
		p.cut("n1", "n2")
		time.Sleep(3 * time.Second)
		link := a.peer("n2")
		link.mu.Lock()
		out, in := link.out, link.in
		if _, relayed := out.conn.(*pathConn); !relayed {
			t.Error("the link is not relayed")
		}
		boot := in.from.Boot
		link.order++
		in.from.Boot, in.order = "b2", link.order // the next boot connects before the old connection has failed
		link.settle(true)
		in.from.Boot = boot
		link.mu.Unlock()
		if <-out.done; out.err != errLinkRestart {
			t.Errorf("the connection ended with %v", out.err)
		}
	})
}

// A peer that loses its membership behind a partial partition returns with a new boot ID. It must not wait for two searches in a row.
func TestRelayedLinkOutlivesItsPeersMembership(t *testing.T) {
	mesh(t, 3, func(p *pair, a, b *end) {
		p.cut("n1", "n2")
		time.Sleep(3 * time.Second)
		link := a.peer("n2")
		b.peer("n1").stop() // b no longer dials
		synctest.Wait()
		others := map[string][]string{"n3": {ipOf("n3") + ":7901"}}
		for began := time.Now(); time.Since(began) < relayRetention; time.Sleep(time.Second) {
			if a.Reconcile(others); a.peer("n2") != link {
				t.Fatalf("the relayed link was dropped after %v", time.Since(began))
			}
		}
		if a.Reconcile(others); a.peer("n2") != nil {
			t.Errorf("the link stays after %v", relayRetention)
		}
	})
}

func TestChangeOfPathEndsPendingDials(t *testing.T) {
	mesh(t, 3, func(p *pair, a, _ *end) {
		p.cut("n1", "n2")
		ctx, cancel := context.WithTimeout(a.ctx, dialTimeout)
		defer cancel()
		ended := make(chan error, 1)
		go func() {
			_, err := a.DialRaft(ctx, "n2", ipOf("n2")+":7901")
			ended <- err
		}()
		synctest.Wait()
		began := time.Now()
		a.peer("n2").setPath([]string{"n3"}, false)
		if err := <-ended; err == nil || time.Since(began) > 0 {
			t.Errorf("the dial on the former path ended after %v with %v", time.Since(began), err)
		}
	})
}
