//go:build integration

package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/memnet"
	"innkeeper/cmd/node"
	"innkeeper/raftstore"
)

// movedRun is three machines that are all replaced at once, with disks that come along.
type movedRun struct {
	t     *testing.T
	net   *memnet.Network
	disks []*raftstore.MemDisk
	began time.Time
	nodes []*node.Node
	ends  []chan struct{}
}

// start runs the nodes at addresses, which they are told to join, and returns how long it took until all were ready.
func (r *movedRun) start(ips []string) time.Duration {
	began := time.Now()
	r.nodes, r.ends = nil, nil
	for i, ip := range ips {
		r.net.Rejoin(ip)
		template := &Node{IP: ip, sim: &Sim{Options: Options{Nodes: len(ips), NoHooks: true}.withDefaults()}}
		cfg := template.config()
		cfg.Node.Join = nil
		for _, other := range ips {
			cfg.Node.Join = append(cfg.Node.Join, fmt.Sprintf("%s:%d", other, gossipPort))
		}
		n, err := node.New(node.Options{
			Config: cfg, Net: r.net.Revive(ip), Disk: r.disks[i], TrustAdmin: true,
			Boottime: func() time.Duration { return time.Since(r.began) + time.Hour },
			Log: func(c *raftstore.Config) {
				c.SnapshotEntries, c.TrailingEntries, c.SnapshotInterval = 4, 1, time.Second
			},
		})
		if err != nil {
			r.t.Fatal(err)
		}
		end := make(chan struct{})
		go func() {
			defer close(end)
			n.Run(context.Background())
		}()
		r.nodes, r.ends = append(r.nodes, n), append(r.ends, end)
	}
	for _, n := range r.nodes {
		for n.Ready() != nil {
			if time.Since(began) > time.Minute {
				r.t.Errorf("not ready after a minute: %v", n.Ready())
				return time.Since(began)
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
	return time.Since(began)
}

// kill ends all nodes as the loss of their machines does.
func (r *movedRun) kill(ips []string) {
	for i, n := range r.nodes {
		r.disks[i].Kill()
		r.net.Isolate(ips[i])
		r.net.Kill(ips[i])
		n.Kill()
		<-r.ends[i]
	}
}

// TestMachinesReplaced: all machines are replaced at once. What is sent to the old addresses is lost without an answer, and
// nodes know those from log and snapshot. They are ready about as fast as where nothing has moved.
func TestMachinesReplaced(t *testing.T) {
	var all []time.Duration
	for seed := range uint64(4) {
		synctest.Test(t, func(t *testing.T) {
			r := &movedRun{t: t, net: memnet.New(seed), began: time.Now()}
			r.net.DefaultDelay(wireDelay, wireJitter)
			for range 3 {
				r.disks = append(r.disks, raftstore.NewMemDisk())
			}
			old := []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}
			r.start(old)
			time.Sleep(10 * time.Second) // snapshots are taken
			r.kill(old)
			stayed := r.start(old)
			time.Sleep(10 * time.Second)
			r.kill(old)
			next := []string{"10.0.1.1", "10.0.1.2", "10.0.1.3"}
			moved := r.start(next)
			t.Logf("seed %d: ready after %v at the old addresses, %v at new ones", seed, stayed, moved)
			all = append(all, moved)
			r.kill(next)
			r.net.Close()
			time.Sleep(20 * time.Second) // memberlist's last timers
		})
	} // Elections are repeated by chance, so one of them may take longer. To wait for an old address would take two seconds.
	if slices.Sort(all); all[1] > 1900*time.Millisecond {
		t.Errorf("ready after %v at new addresses", all)
	}
}
