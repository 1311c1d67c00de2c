package link

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// narrowNet limits each connection that it dials to a rate, and can silently break the control connections that exist.
type narrowNet struct {
	Net
	rate     int // bytes per second
	controls atomic.Int64
	severed  atomic.Int64 // control connections up to this number lose what is written
}

type narrowConn struct {
	net.Conn
	network *narrowNet
	started bool
	control int64
}

func (n *narrowNet) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.Net.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return &narrowConn{Conn: conn, network: n}, nil
}

func (c *narrowConn) Write(b []byte) (written int, err error) {
	if !c.started && b[0] == serviceControl {
		c.control = c.network.controls.Add(1)
	}
	if c.started = true; c.control != 0 && c.control <= c.network.severed.Load() {
		return len(b), nil
	}
	for written < len(b) && err == nil {
		n := min(len(b)-written, 8<<10)
		time.Sleep(time.Duration(n) * time.Second / time.Duration(c.network.rate))
		n, err = c.Conn.Write(b[written : written+n])
		written += n
	}
	return written, err
}

// narrowPair links n1 with n2. n1 sends 1 MiB per second, and n2 echoes requests of the kinds 1 and KindReserved.
func narrowPair(t *testing.T, f func(t *testing.T, a, b *end, network *narrowNet)) {
	synctest.Test(t, func(t *testing.T) {
		p, network := newPair(t), &narrowNet{rate: 1 << 20}
		defer time.Sleep(time.Second) // for writes that are under way
		defer p.close()
		a := p.open("n1", "b1", "c", func(c *Config) { network.Net, c.Net = c.Net, network })
		b := p.open("n2", "b1", "c", nil)
		for _, kind := range []byte{1, KindReserved} {
			b.HandleRequest(kind, func(_ context.Context, _ Peer, m []byte) ([]byte, error) { return m, nil })
		}
		a.HandleRequest(1, func(context.Context, Peer, []byte) ([]byte, error) { return make([]byte, 200<<10), nil })
		b.Handle(7, func(Peer, []byte) {})
		p.meet("n1", "n2")
		a.Request(t.Context(), "n2", KindReserved, nil)
		time.Sleep(time.Second)
		f(t, a, b, network)
	})
}

func (e *end) flood(node string, bytes int) {
	for ; bytes > 0; bytes -= 16 << 10 {
		e.Send(node, 0, 7, nil, make([]byte, 16<<10))
	}
}

func timeRequest(t *testing.T, from *end, node string, kind byte) time.Duration {
	began := time.Now()
	if _, err := from.Request(t.Context(), node, kind, nil); err != nil {
		t.Error(err)
	}
	return time.Since(began)
}

func TestControlRequestsBypassTheBacklog(t *testing.T) {
	narrowPair(t, func(t *testing.T, a, _ *end, _ *narrowNet) {
		session := a.Session("n2")
		a.flood("n2", 10<<20)
		if took := timeRequest(t, a, "n2", KindReserved); took > 10*time.Millisecond {
			t.Errorf("a control request took %v", took)
		}
		if took := timeRequest(t, a, "n2", 1); took < 9*time.Second || a.Session("n2") != session {
			t.Errorf("an ordinary request took %v, and the session went from %d to %d", took, session, a.Session("n2"))
		}
	})
}

func TestSilentControlConnectionIsReplaced(t *testing.T) {
	narrowPair(t, func(t *testing.T, a, _ *end, network *narrowNet) {
		session, began := a.Session("n2"), time.Now()
		network.severed.Store(1)
		if _, err := a.Request(t.Context(), "n2", KindReserved, nil); err != ErrDown || time.Since(began) > 2*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		timeRequest(t, a, "n2", KindReserved)
		time.Sleep(time.Second)
		if network.controls.Load() != 2 || a.Session("n2") != session {
			t.Errorf("%d control connections, session %d → %d", network.controls.Load(), session, a.Session("n2"))
		}
	})
}

func TestBacklogIsMeasured(t *testing.T) {
	narrowPair(t, func(t *testing.T, a, b *end, _ *narrowNet) {
		a.flood("n2", 4<<20)
		time.Sleep(2 * time.Second)
		got := a.Congestion.Backlog("n2")
		if (got.Delay-2*time.Second).Abs() > 300*time.Millisecond || got.Rate < 0.9*(1<<20) || got.Rate > 1.1*(1<<20) || !got.Busy || got.Full {
			t.Errorf("with 2 MiB left: %+v", got)
		}
		if delay := b.Congestion.QueueDelay(t.Context(), "n1"); delay < time.Second {
			t.Errorf("a publisher behind n2 sees a delay of %v", delay)
		}
		time.Sleep(3 * time.Second)
		if got := a.Congestion.Backlog("n2"); got != (Backlog{}) {
			t.Errorf("when idle: %+v", got)
		}
	})
}

// If each sender refilled a shared link as soon as its page had arrived, the receiver's queue would stay long.
func TestPagesPauseAfterWaitingForOtherSenders(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name  string
		pages []time.Duration // round-trip times
		pause time.Duration
	}{
		{"a short delay", []time.Duration{2 * ms, 45 * ms}, 0},
		{"alone on a slow link", []time.Duration{125 * ms, 125 * ms}, 0},
		{"behind other senders", []time.Duration{50 * ms, 150 * ms}, 200 * ms},
		{"after a stall", []time.Duration{50 * ms, time.Minute}, pauseMax - ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &peerLink{links: &Manager{queueBytes: 1 << 20}, out: &outbound{}}
			for i, rtt := range append([]time.Duration{ms}, c.pages...) {
				p.out.meter.add(min(i, 1) * 250_000) // the first ping measures the idle link
				p.queuePing(p.out)
				time.Sleep(rtt)
				p.ponged(p.out, 1)
			}
			time.Sleep(max(c.pause, ms))
			if got := p.backlog(); got != (Backlog{Loaded: c.pause > 0}) {
				t.Errorf("%s: after %v: %+v", c.name, c.pause, got)
			}
			time.Sleep(50 * ms)
			if got := p.backlog(); got != (Backlog{}) {
				t.Errorf("%s: after the pause: %+v", c.name, got)
			}
		})
	}
}

func TestLargeResponsesArePaced(t *testing.T) {
	narrowPair(t, func(t *testing.T, a, b *end, _ *narrowNet) {
		var readers sync.WaitGroup
		for range 50 { // 10 MB
			readers.Go(func() { timeRequest(t, b, "n1", 1) })
		}
		time.Sleep(2 * time.Second)
		if took := timeRequest(t, a, "n2", 1); took > time.Second {
			t.Errorf("a small request waited %v", took)
		}
		readers.Wait()
	})
}

// Distance and a paused peer are not congestion, and must not slow down publishers.
func TestMeterIgnoresLatencyAndStalls(t *testing.T) {
	var m meter
	now := time.Unix(1e9, 0)
	exchange := func(rtt time.Duration) Backlog {
		m.pinged(now)
		now = now.Add(rtt)
		m.ponged(now)
		m.pinged(now)
		b := m.backlog(now)
		now = now.Add(rtt)
		m.ponged(now)
		return b
	}
	exchange(time.Millisecond)
	for range 20 {
		exchange(150 * time.Millisecond)
	}
	if b := exchange(150 * time.Millisecond); b.Delay > time.Millisecond {
		t.Errorf("on a path that became longer: %+v", b)
	}
	m.add(4 << 20)
	m.pinged(now)
	if b := m.backlog(now.Add(2 * time.Second)); b.Delay != 0 || !b.Busy {
		t.Errorf("with a paused peer: %+v", b)
	}
}

func TestPagesWaitSoonerThanOtherBulkData(t *testing.T) {
	for _, c := range []struct {
		name         string
		base, queued time.Duration
		bytes        int
		loaded       bool
	}{
		{"a small page", time.Millisecond, 0, 100_000, false},
		{"a full page", time.Millisecond, 0, 250_000, true},
		{"a full page on a long link", 80 * time.Millisecond, 0, 250_000, false},
		{"two pages on a longer link", 100 * time.Millisecond, 0, 500_000, false},
		{"few bytes behind those of other senders", time.Millisecond, 100 * time.Millisecond, 1000, true},
	} {
		var m meter
		now := time.Unix(1e9, 0)
		for _, rtt := range []time.Duration{c.base, c.base + c.queued} {
			m.pinged(now)
			now = now.Add(rtt)
			m.ponged(now)
		}
		m.add(c.bytes)
		m.pinged(now)
		if b := m.backlog(now); b.Loaded != c.loaded || b.Busy {
			t.Errorf("%s: %+v", c.name, b)
		}
	}
}
