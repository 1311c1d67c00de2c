package issuance

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
)

// unreachable is a CA that nobody reaches, and when nodes tried to.
type unreachable struct {
	mu      sync.Mutex
	tries   []time.Time
	hangsUp bool // it accepts connections, and closes them

	fingerprints [3]string // of the nodes' settings
	logs         [3]bytes.Buffer
}

func (u *unreachable) dial(context.Context, string) (net.Conn, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if n := len(u.tries); n == 0 || time.Since(u.tries[n-1]) > 2*time.Second { // an order tries a few times
		u.tries = append(u.tries, time.Now())
	}
	if u.hangsUp {
		client, server := net.Pipe()
		return client, server.Close()
	}
	return nil, errors.New("connection refused")
}

// during runs the Orderers of three nodes for a time.
func (u *unreachable) during(t *testing.T, log *tablestest.Log, d time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	var running sync.WaitGroup
	for i, node := range []string{"a", "b", "c"} {
		o := New(Config{
			Settings: Settings{Domains: []string{"innkeeper.test"}, CA: "https://ca.test/" + t.Name(), Fingerprint: u.fingerprints[i]}, Log: log, Node: node, Dial: u.dial,
			Members: func() []tables.Member { return nil }, Logger: slog.New(slog.NewTextHandler(&u.logs[i], nil)),
		})
		running.Go(func() { o.Run(ctx) })
	}
	running.Wait()
}

// TestFailuresArePaced: all nodes together stay below the five failures per hour that Let's Encrypt allows, also when they start again.
func TestFailuresArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := unreachable{hangsUp: true}
		log := tablestest.New()
		for range 12 {
			ca.during(t, log, 2*time.Hour)
		}
		if n := len(ca.tries); n < 20 || n > 30 {
			t.Errorf("%d orders in a day, want one per hour and a few at the beginning", n)
		}
		for i := 5; i < len(ca.tries); i++ {
			if d := ca.tries[i].Sub(ca.tries[i-5]); d < time.Hour {
				t.Errorf("orders %d to %d within %v", i-5, i, d)
			}
		}
	})
}

func TestChangedSettingsAreTriedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := unreachable{hangsUp: true}
		log := tablestest.New()
		ca.during(t, log, 50*time.Minute) // the pause has grown to an hour
		restart := func(want int, fingerprints ...string) {
			t.Helper()
			copy(ca.fingerprints[:], fingerprints)
			ca.tries = nil
			ca.logs[2].Reset()
			ca.during(t, log, time.Minute)
			if len(ca.tries) != want {
				t.Errorf("with the settings %q: %d orders, want %d", ca.fingerprints, len(ca.tries), want)
			}
		}
		restart(0)
		if text := ca.logs[2].String(); strings.Count(text, "waiting to order") != 1 || !strings.Contains(text, "next=2000-01-01T01:4") {
			t.Errorf("a waiting node logged %q", text)
		}
		restart(1, "corrected") // the other nodes still have the old settings
		restart(0, "corrected", "corrected", "corrected")
		restart(1, "again", "again", "again")
	})
}

func TestUnreachableCAIsRetriedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ca unreachable
		ca.during(t, tablestest.New(), 10*time.Minute)
		if n := len(ca.tries); n < 25 || n > 30 {
			t.Errorf("%d orders in ten minutes, want one every %v", n, pauseUnreachable)
		}
	})
}

// TestLeaseOfDeadNode runs out, and only then another node orders.
func TestLeaseOfDeadNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ca unreachable
		log := tablestest.New()
		end := time.Now().Add(leaseFor)
		row, err := encode(leaseKey("https://ca.test/"+t.Name(), "innkeeper.test"), lease{Node: "dead", UntilMs: end.UnixMilli()}, end)
		if err == nil {
			_, err = log.Put(t.Context(), row)
		}
		if err != nil {
			t.Fatal(err)
		}
		ca.during(t, log, leaseFor+20*time.Second)
		if len(ca.tries) == 0 || ca.tries[0].Before(end) || ca.tries[0].After(end.Add(10*time.Second)) {
			t.Errorf("orders at %v, want one soon after %v", ca.tries, end)
		}
	})
}
