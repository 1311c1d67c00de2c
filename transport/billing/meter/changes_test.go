package meter

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
)

// busyCluster has apps with an account each, whose connections and counters change on three nodes in every second.
type busyCluster struct {
	random  *rand.Rand
	reports [3]Report
	board   *Board
	nowMs   int64
}

func newBusyCluster(seed uint64, apps int) *busyCluster {
	c := &busyCluster{random: rand.New(rand.NewPCG(seed, 1)), board: NewBoard(), nowMs: march.UnixMilli()}
	for range apps {
		for node := range c.reports {
			c.addApp(node)
		}
	}
	return c
}

func (c *busyCluster) addApp(node int) {
	r := &c.reports[node]
	r.Apps = append(r.Apps, App{ID: fmt.Sprintf("app-%05d", len(r.Apps)), Connections: 100})
}

func (c *busyCluster) lead(t *testing.T, log *tableLog, term uint64) *Meter {
	m := log.resume(t, term)
	m.account = func(app string) string { return "account-of-" + app }
	return m
}

func (c *busyCluster) second(meters ...*Meter) {
	boots := []string{"01JBOOT0000000000000000001", "01JBOOT0000000000000000002", "01JBOOT0000000000000000003"}
	c.nowMs += 1000
	for node := range c.reports {
		r := &c.reports[node]
		r.N++
		for i := range r.Apps {
			app, n := &r.Apps[i], 1+c.random.Uint64N(20)
			app.Connections = max(1, app.Connections+c.random.Int64N(3)-1)
			app.Counters.Add(&Counters{
				ConnectionsOpened: n % 2, ChannelsOpened: n % 3, InboundRealtime: n, InboundRealtimeBytes: 137 * n,
				OutboundRealtime: 5 * n, OutboundRealtimeBytes: 685 * n,
			})
		}
		c.board.Take(boots[node], r)
	}
	c.board.Live(boots, c.nowMs)
	for _, m := range meters {
		m.Sample(c.nowMs, c.board)
	}
}

func TestChangesAreAFractionOfTheState(t *testing.T) {
	c, log := newBusyCluster(1, 300), newTableLog()
	log.always = true
	m := c.lead(t, log, 1)
	var bytes [2]int // if each write were a checkpoint, and as written
	for second := range 121 {
		c.second(m)
		b := log.write(m, c.nowMs)
		if second <= 60 {
			continue
		}
		for i := range b.chunks {
			bytes[0] += m.state.chunks[i].bytes
		}
		for _, p := range b.Puts {
			bytes[1] += len(p.Key) + len(p.Value)
		}
	}
	t.Logf("bytes per second: %d for the whole state, %d for its changes", bytes[0]/60, bytes[1]/60)
	if bytes[1] > bytes[0]/4 { // they are about a twelfth
		t.Errorf("the changes take %d bytes per minute, and the whole state %d", bytes[1], bytes[0])
	}
}

// Whenever the leader crashes, the log has its exact peaks, and at most five seconds less of everything else. Apps and boots appear,
// and some writes fail, with or without taking effect.
func TestCrashKeepsPeaksExact(t *testing.T) {
	for seed := range uint64(4) {
		c, log := newBusyCluster(seed, 20), newTableLog()
		log.always = true
		m := c.lead(t, log, 1)
		recent := map[string]map[int64]Row{} // by series and time, the running hour
		for range 150 {
			if c.random.IntN(5) == 0 {
				c.addApp(c.random.IntN(3))
			}
			c.second(m)
			if c.random.IntN(10) == 0 {
				b := m.Due(c.nowMs, false)
				for _, p := range b.Puts[:c.random.IntN(len(b.Puts)+1)] {
					log.put(p)
				}
			}
			log.write(m, c.nowMs)
			next := c.lead(t, log, m.state.term+1)
			for i := range m.state.chunks {
				for name := range m.state.chunks[i].series {
					if recent[name] == nil {
						recent[name] = map[int64]Row{}
					}
					recent[name][c.nowMs] = m.Running(name, Hour).Row
					got := next.Running(name, Hour)
					want, ok := recent[name][got.AsOfMs]
					now := recent[name][c.nowMs]
					want.Connections.Min, want.Connections.Peak, want.ConnectionsPeakAt = now.Connections.Min, now.Connections.Peak, now.ConnectionsPeakAt
					if !ok || c.nowMs-got.AsOfMs >= writeEvery || !reflect.DeepEqual(got.Row, want) {
						t.Fatalf("seed %d: at %d, the next leader has %+v, want %+v", seed, c.nowMs, got, want)
					}
				}
			}
		}
	}
}
