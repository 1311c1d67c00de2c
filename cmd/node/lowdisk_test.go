package node_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/faultfs"
)

var lowDiskSeeds = flag.Uint64("low-disk-seeds", 1, "number of seeds for TestRestartsWhileAllDisksAreLow")

// With 7% free on every disk, nodes accept publishes but copy no large backlog. Restarts must leave all channels available.
func TestRestartsWhileAllDisksAreLow(t *testing.T) {
	t.Parallel()
	// The size of the disks decides whether the test's few messages are a large backlog.
	for backlog, size := range map[string]uint64{"small": faultfs.Capacity, "large": 1000} {
		for seed := range *lowDiskSeeds {
			t.Run(fmt.Sprintf("%s backlog, seed %d", backlog, seed), func(t *testing.T) {
				withDiskCluster(t, 3, func(c *diskCluster) {
					for _, n := range c.nodes {
						n.Files.SetFree(size * 7 / 100)
						n.Files.SetSize(size)
					}
					random := rand.New(rand.NewPCG(seed, 0))
					for round := 0; round < 6 && !t.Failed(); round++ {
						c.restartSome(random)
						c.publishAll(c.nodes[random.IntN(3)])
						c.checkHistory(c.nodes[random.IntN(3)])
					}
					if backlog == "large" {
						for _, n := range c.nodes {
							n.Files.SetFree(size)
						}
					}
					c.await("complete copies", 2*time.Minute, func() bool {
						return !slices.ContainsFunc(c.nodes, func(n *diskNode) bool { return n.FetchingPartitions() > 0 })
					})
					c.checkHistory(c.nodes[0])
				})
			})
		}
	}
}

// restartSome kills all nodes or one of them, or makes a rolling restart.
func (c *diskCluster) restartSome(random *rand.Rand) {
	switch down := time.Duration(random.IntN(8000)) * time.Millisecond; random.IntN(4) {
	case 0:
		c.restart(c.nodes, false, down)
	case 1:
		c.restart([]*diskNode{c.nodes[random.IntN(len(c.nodes))]}, false, down)
	default:
		for _, i := range random.Perm(len(c.nodes)) {
			c.restart(c.nodes[i:i+1], true, 0)
			c.publishAll(c.nodes[i])
		}
	}
	time.Sleep(10 * time.Second) // partitions move back
}

func (c *diskCluster) restart(nodes []*diskNode, graceful bool, down time.Duration) {
	for _, n := range nodes {
		c.T.Logf("node %d is down for %v (graceful: %v)", n.Index, down, graceful)
		if graceful {
			c.Must(n.Stop())
		} else {
			n.Kill()
		}
		n.Files.Crash(false)
	}
	time.Sleep(down)
	for _, n := range nodes {
		n.Start()
	}
	c.AwaitReady()
}
