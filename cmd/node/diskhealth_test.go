package node_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster"
	"innkeeper/cmd/internal/testkit/faultfs"
	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
	"innkeeper/raftstore"
)

const (
	// handoverLimit is the time within which every channel accepts publishes again after a disk has failed.
	handoverLimit = 5 * time.Second
	diskChannels  = 24
)

// diskFault is what is wrong with one volume.
type diskFault struct {
	delay     time.Duration // of each sync
	hungUntil time.Time
	noSpace   bool
}

// volume applies a diskFault to writes.
type volume struct{ fault atomic.Pointer[diskFault] }

func (v *volume) write(syncs, grows bool) (delay time.Duration, err error) {
	f := v.fault.Load()
	if f == nil {
		return 0, nil
	}
	if syncs {
		delay = f.delay
	}
	if grows && f.noSpace {
		err = &fs.PathError{Op: "write", Path: "/data", Err: syscall.ENOSPC}
	}
	return max(delay, time.Until(f.hungUntil)), err
}

// diskNode is a node with separate volumes for its Raft log and its messages, and one WebSocket client.
type diskNode struct {
	*nodetest.Node
	log, messages volume
	killed        bool        // by the test
	disconnected  atomic.Bool // the client
}

// diskCluster runs in fake time. No node may exit before the test ends.
type diskCluster struct {
	*nodetest.App
	nodes []*diskNode
	acked int // publishes per channel
}

func withDiskCluster(t *testing.T, size int, test func(c *diskCluster), changes ...func(*config.Config)) {
	configure := func(cfg *config.Config) {
		cfg.Node.DataDir = "/data"
		cfg.Apps[0].Namespaces = []config.Namespace{{ID: "chat", Persist: new(time.Hour)}}
		for _, change := range changes {
			change(cfg)
		}
	}
	nodetest.Run(t, nodetest.Options{Nodes: size, Configure: configure, Manual: true}, func(nodes *nodetest.Cluster) {
		c := &diskCluster{App: nodes.Demo()}
		c.Network.DefaultDelay(300*time.Microsecond, 0)
		for _, machine := range c.Nodes {
			n := &diskNode{Node: machine}
			n.Disk.OnWrite(func(raftstore.Write) (time.Duration, error) { return n.log.write(true, true) })
			var err error
			n.Files, err = faultfs.New(n.Config.Node.DataDir, func(op faultfs.Op) (time.Duration, error) {
				return n.messages.write(op == faultfs.Sync, op == faultfs.Grow)
			})
			c.Must(err)
			n.Start()
			c.nodes = append(c.nodes, n)
		}
		c.awaitBalanced()
		for _, n := range c.nodes {
			client := c.On(n.Index).MustOpen("ably/websocket", nodetest.User{WithKey: true}, "chat:0")
			go func() {
				for range client.Messages {
				}
				n.disconnected.Store(true)
			}()
		}
		c.publishAll(c.nodes[0])
		test(c)
		synctest.Wait()
		for _, n := range c.nodes {
			if !n.Running() && !n.killed {
				c.T.Errorf("node %d exited: %v", n.Index, n.Wait())
			}
		}
	})
}

func (c *diskCluster) await(what string, limit time.Duration, done func() bool) {
	c.T.Helper()
	for end := time.Now().Add(limit); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			c.Fatalf("waited %v for %s", limit, what)
		}
	}
}

// member is how one node sees another.
func (n *diskNode) member(other *diskNode) (m cluster.MemberStatus) {
	members := n.Status().Members
	if i := slices.IndexFunc(members, func(m cluster.MemberStatus) bool { return m.Node == other.ID() }); i >= 0 {
		m = members[i]
	}
	return m
}

// awaitBalanced waits until all nodes are ready, own their share of the partitions and have replicated it.
func (c *diskCluster) awaitBalanced() {
	c.T.Helper()
	c.await("a healthy, balanced cluster", 30*time.Second, func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *diskNode) bool {
			if m := c.nodes[0].member(n); n.Ready() != nil || m.Owned < 8/len(c.nodes) || m.Disk != "" {
				return true
			}
			return len(c.nodes) > 1 && n.UnreplicatedPartitions() > 0 || n.FetchingPartitions() > 0
		})
	})
}

// pick returns the leader or a follower, and the other nodes.
func (c *diskCluster) pick(leader bool) (victim *diskNode, others []*diskNode) {
	id := c.nodes[0].Status().Leader
	i := slices.IndexFunc(c.nodes, func(n *diskNode) bool { return (n.ID() == id) == leader })
	return c.nodes[i], slices.Delete(slices.Clone(c.nodes), i, i+1)
}

func (c *diskCluster) call(method, url, body string) (status int, response string) {
	credentials := "Basic " + base64.StdEncoding.EncodeToString([]byte(c.Key))
	res, err := c.Do(method, url, body, "Authorization", credentials, "Content-Type", "application/json")
	if err != nil {
		return 0, err.Error()
	}
	defer res.Body.Close()
	b, _ := io.ReadAll(res.Body)
	return res.StatusCode, string(b)
}

func (c *diskCluster) publish(via *diskNode, channel int) (status int, response string) {
	url := fmt.Sprintf("http://%s/channels/chat:%d/messages", via.ClientAddr(), channel)
	return c.call(http.MethodPost, url, fmt.Sprintf(`{"id":"m%d","data":"text"}`, c.acked))
}

// publishAll publishes one message on each channel, retrying refusals, and returns how long the slowest took.
func (c *diskCluster) publishAll(via *diskNode) time.Duration {
	began := time.Now()
	var all sync.WaitGroup
	for channel := range diskChannels {
		all.Go(func() {
			for {
				status, response := c.publish(via, channel)
				if status == http.StatusCreated {
					return
				}
				if time.Since(began) > time.Minute || strings.Contains(response, "overloaded") {
					c.T.Errorf("channel %d: %d %s", channel, status, response)
					return
				}
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
	all.Wait()
	c.acked++
	return time.Since(began)
}

func (c *diskCluster) checkHistory(via *diskNode) {
	c.T.Helper()
	for channel := range diskChannels {
		status, response := c.call(http.MethodGet, fmt.Sprintf("http://%s/channels/chat:%d/messages", via.ClientAddr(), channel), "")
		var messages []json.RawMessage
		if err := json.Unmarshal([]byte(response), &messages); err != nil || len(messages) != c.acked {
			c.T.Errorf("history of channel %d: %d %s; want %d messages", channel, status, response, c.acked)
		}
	}
}

func (c *diskCluster) checkConnected(nodes ...*diskNode) {
	c.T.Helper()
	for _, n := range nodes {
		if n.disconnected.Load() {
			c.T.Errorf("the client of %s was disconnected", n.ClientAddr())
		}
	}
}

// checkReported checks the readiness, the metrics and the log of a node that is out of service, and the status on a healthy node.
func (c *diskCluster) checkReported(victim, healthy *diskNode, condition, reason string) {
	c.T.Helper()
	c.await("the condition "+condition+" in the status", handoverLimit, func() bool { return healthy.member(victim).Disk == condition })
	if status, response := c.call(http.MethodGet, "http://"+victim.AdminAddr()+"/readyz", ""); status != http.StatusServiceUnavailable ||
		!strings.Contains(response, reason) || strings.Contains(response, "cannot reach a quorum") {
		c.T.Errorf("readiness: %d %s; want 503 because the disk %s", status, response, reason)
	}
	_, metrics := c.call(http.MethodGet, "http://"+victim.AdminAddr()+"/metrics", "")
	for _, want := range []string{`innkeeper_disk_condition{condition="` + condition + `"} 1`, "innkeeper_disk_out_of_service 1", "innkeeper_disk_handovers_total 1"} {
		if !strings.Contains(metrics, want+"\n") {
			c.T.Errorf("the metrics lack %s", want)
		}
	}
	if !strings.Contains(c.Log(), "the disk of this node "+reason) {
		c.T.Errorf("the log does not say that the disk %s", reason)
	}
	if m := healthy.member(victim); m.Owned > 0 || healthy.Status().Leader == victim.ID() {
		c.T.Errorf("the node still leads or owns partitions: %+v", m)
	}
}

func (c *diskCluster) checkNoHandover() {
	c.T.Helper()
	for _, n := range c.nodes {
		if count := n.DiskHandovers(); count > 0 {
			c.T.Errorf("%s handed over its work %d times", n.ClientAddr(), count)
		}
	}
}

func forLeaderAndFollower(t *testing.T, name string, test func(c *diskCluster, victim *diskNode, others []*diskNode)) {
	for role, leader := range map[string]bool{"leader": true, "follower": false} {
		t.Run(name+"/"+role, func(t *testing.T) {
			withDiskCluster(t, 3, func(c *diskCluster) {
				victim, others := c.pick(leader)
				test(c, victim, others)
			})
		})
	}
}

// touchLog makes every node write to its Raft log.
func (c *diskCluster) touchLog(via *diskNode) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
	defer cancel()
	_ = via.Store().ReadIndex(ctx) // it may be stuck behind the fault
}

func TestNodeWithAnUnresponsiveDiskHandsOverAndRejoins(t *testing.T) {
	t.Parallel()
	const lasts = 25 * time.Second // longer than the timeouts after which a node without healthy peers exits
	hang := func() *diskFault { return &diskFault{hungUntil: time.Now().Add(lasts)} }
	for _, tc := range []struct {
		name, condition, reason string
		inject                  func(n *diskNode)
		limit                   time.Duration
	}{
		{"log hangs", "stalled", "does not complete writes", func(n *diskNode) { n.log.fault.Store(hang()) }, handoverLimit},
		{"messages hang", "stalled", "does not complete writes", func(n *diskNode) { n.messages.fault.Store(hang()) }, handoverLimit},
		{"idle messages hang", "stalled", "does not complete writes", func(n *diskNode) {
			n.messages.fault.Store(hang())
			time.Sleep(2 * time.Second) // the store's periodic write is the first to hang
		}, handoverLimit + 2*time.Second},
		{"log has no space", "no_space", "is full", func(n *diskNode) { n.log.fault.Store(&diskFault{noSpace: true}) }, handoverLimit},
		{"both are slow", "slow", "is slow", func(n *diskNode) {
			n.log.fault.Store(&diskFault{delay: 700 * time.Millisecond})
			n.messages.fault.Store(&diskFault{delay: 700 * time.Millisecond})
		}, 8 * time.Second},
	} {
		forLeaderAndFollower(t, tc.name, func(c *diskCluster, victim *diskNode, others []*diskNode) {
			began, session := time.Now(), others[0].member(victim).Session
			tc.inject(victim)
			c.touchLog(others[0])
			c.publishAll(others[0])
			c.await("the node to leave", tc.limit, func() bool { return others[0].member(victim).State == "dead" })
			c.publishAll(others[1])
			if took := time.Since(began); took > tc.limit {
				c.T.Errorf("all channels were served by the other nodes after %v, want at most %v", took, tc.limit)
			} else {
				c.T.Logf("handed over after %v", took)
			}
			c.checkReported(victim, others[0], tc.condition, tc.reason)
			if !victim.disconnected.Load() {
				c.T.Error("the node kept its client")
			}

			time.Sleep(time.Until(began.Add(lasts)))
			if others[0].member(victim).Session != session {
				c.T.Error("the link was reset, so the node could replace replicas on the basis of its stale view")
			}
			if victim.Ready() == nil {
				c.T.Error("the node is ready before its disk has recovered")
			}
			victim.log.fault.Store(nil)
			victim.messages.fault.Store(nil)
			time.Sleep(2 * time.Second)
			if others[0].member(victim).State != "dead" {
				c.T.Error("the node rejoined before the hold-down time had passed")
			}
			c.awaitBalanced()
			c.publishAll(victim)
			c.checkHistory(victim)
			c.checkConnected(others...)
		})
	}
}

func TestNodeWithAnAlmostFullDiskIsCordoned(t *testing.T) {
	t.Parallel()
	forLeaderAndFollower(t, "1% free", func(c *diskCluster, victim *diskNode, others []*diskNode) {
		began := time.Now()
		victim.Files.SetFree(faultfs.Capacity / 100)
		c.await("the handover", handoverLimit, func() bool { return others[0].member(victim).Owned == 0 })
		c.publishAll(victim)
		if took := time.Since(began); took > handoverLimit {
			c.T.Errorf("all channels accepted publishes after %v", took)
		}
		time.Sleep(3 * time.Second) // all owners have heard of the full disk
		if took := c.publishAll(others[0]); took >= 100*time.Millisecond {
			c.T.Errorf("publishes were refused for %v after the handover", took)
		}
		c.checkReported(victim, others[0], "full", "is almost full")

		victim.Files.SetFree(faultfs.Capacity * 7 / 100)
		c.checkReported(victim, others[0], "low", "is low on space")

		victim.Files.SetFree(faultfs.Capacity)
		c.awaitBalanced()
		if took := c.publishAll(victim); took >= time.Second {
			c.T.Errorf("publishes were refused for %v after the node returned", took)
		}
		c.checkHistory(victim)
		c.checkConnected(c.nodes...)
	})
}

func TestNodeThatStartsOnAFullDiskGetsNoPartitions(t *testing.T) {
	withDiskCluster(t, 3, func(c *diskCluster) {
		victim, others := c.pick(false)
		victim.log.fault.Store(&diskFault{hungUntil: time.Now().Add(handoverLimit)}) // the node rejoins under a new boot id
		c.touchLog(others[0])
		c.await("the node to leave", handoverLimit, func() bool { return others[0].member(victim).State == "dead" })
		victim.Files.SetFree(faultfs.Capacity / 100)
		c.publishAll(others[0])
		placement := others[0].Status().Table
		c.await("the node to rejoin", 30*time.Second, func() bool { return others[0].member(victim).State == "alive" })
		time.Sleep(handoverLimit)
		if now := others[0].Status().Table; !slices.Equal(now, placement) {
			c.T.Errorf("the placement changed from %v to %v", placement, now)
		}
		c.checkHistory(victim)
	})
}

func TestCordonedNodeHandsOverItsOnlyCopy(t *testing.T) {
	withDiskCluster(t, 3, func(c *diskCluster) {
		victim, others := c.pick(true)
		victim.Files.SetFree(faultfs.Capacity / 100)
		c.await("the handover", handoverLimit, func() bool { return others[0].member(victim).Owned == 0 })
		c.publishAll(others[0])
		c.checkHistory(others[0])
	}, func(cfg *config.Config) { cfg.Channels.Replicas = new(0) })
}

// Lease renewals wait behind the writes of a busy leader, although none of the writes may count as a stall.
func TestSlowLeaderDoesNotCostOthersTheirLeases(t *testing.T) {
	t.Parallel()
	for _, delay := range []time.Duration{500, 750, 1000, 1225, 1900} {
		t.Run(fmt.Sprint(delay*time.Millisecond), func(t *testing.T) {
			withDiskCluster(t, 3, func(c *diskCluster) {
				victim, others := c.pick(true)
				victim.log.fault.Store(&diskFault{delay: delay * time.Millisecond})
				for range 50 {
					c.touchLog(others[0])
					c.touchLog(victim)
					time.Sleep(150 * time.Millisecond)
				}
				c.checkConnected(others...)
				if m := others[0].member(victim); m.State != "dead" {
					c.T.Errorf("the slow node is %s", m.State)
				}
				victim.log.fault.Store(nil)
			})
		})
	}
}

func TestBriefDiskStallDisconnectsNobody(t *testing.T) {
	t.Parallel()
	forLeaderAndFollower(t, "1.8s", func(c *diskCluster, victim *diskNode, others []*diskNode) {
		victim.log.fault.Store(&diskFault{hungUntil: time.Now().Add(1800 * time.Millisecond)})
		c.touchLog(others[0])
		time.Sleep(10 * time.Second)
		c.publishAll(victim)
		c.checkNoHandover()
		c.checkConnected(c.nodes...)
	})
}

func TestNobodyLeavesWhenMostDisksAreSlow(t *testing.T) {
	withDiskCluster(t, 3, func(c *diskCluster) {
		for _, n := range c.nodes[:2] {
			n.messages.fault.Store(&diskFault{delay: 2500 * time.Millisecond})
		}
		for range 4 {
			c.publishAll(c.nodes[2])
		}
		c.checkNoHandover()
		c.checkConnected(c.nodes...)
		for _, n := range c.nodes {
			n.messages.fault.Store(nil)
		}
	})
}

func TestNobodyLeavesWhenSharedStorageStalls(t *testing.T) {
	withDiskCluster(t, 3, func(c *diskCluster) {
		hang := &diskFault{hungUntil: time.Now().Add(7 * time.Second)}
		for _, n := range c.nodes {
			n.log.fault.Store(hang)
			n.messages.fault.Store(hang)
		}
		c.touchLog(c.nodes[0])
		time.Sleep(7 * time.Second)
		c.awaitBalanced()
		c.publishAll(c.nodes[0])
		c.checkNoHandover()
	})
}

func TestSuspendedNodeStillCountsTowardsTheQuorum(t *testing.T) {
	withDiskCluster(t, 3, func(c *diskCluster) {
		victim, others := c.pick(false)
		victim.log.fault.Store(&diskFault{delay: 600 * time.Millisecond})
		c.touchLog(others[0])
		c.await("the node to leave", 10*time.Second, func() bool { return others[0].member(victim).State == "dead" })
		c.publishAll(others[0])
		leader, follower := others[0], others[1]
		if follower.Status().Leader == follower.ID() {
			leader, follower = follower, leader
		}
		c.await("new replicas", handoverLimit, func() bool {
			return leader.UnreplicatedPartitions()+follower.UnreplicatedPartitions()+leader.FetchingPartitions() == 0
		})
		follower.killed = true
		follower.Kill()
		time.Sleep(20 * time.Second)
		c.publishAll(leader)
		c.checkHistory(leader)
		c.checkConnected(leader)
		victim.log.fault.Store(nil)
	})
}

func TestNobodyIsCordonedWhenMostDisksAreFull(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			withDiskCluster(t, size, func(c *diskCluster) {
				full := c.nodes[:size/2+1]
				for _, n := range full {
					n.Files.SetFree(faultfs.Capacity / 100)
					time.Sleep(900 * time.Millisecond) // they notice at different times
				}
				time.Sleep(handoverLimit)
				c.checkNoHandover()
				for _, n := range c.nodes {
					c.Must(n.Ready())
				}
				if status, response := c.publish(c.nodes[0], 0); status != http.StatusServiceUnavailable || !strings.Contains(response, "is full") {
					c.T.Errorf("publish: %d %s; want a refusal that names the full disk", status, response)
				}
				for _, n := range full {
					n.Files.SetFree(faultfs.Capacity * 7 / 100)
				}
				if took := c.publishAll(c.nodes[0]); took > handoverLimit {
					c.T.Errorf("publishes resumed %v after space was freed", took)
				}
				c.checkHistory(c.nodes[0])
				c.checkConnected(c.nodes...)
			})
		})
	}
}
