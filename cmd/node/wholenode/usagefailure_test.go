package wholenode

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/damage"
	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/transport/billing/coverage"
	"innkeeper/transport/billing/usage"
)

// The cluster has long forgotten the node, and has another leader.
func TestUsageOfAGatewayNodeAfterALongIsolation(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.isolateWithUsage(3)
		leader := c.Leader()
		leader.Kill()
		leader.Start()
		time.Sleep(14 * time.Minute)
		c.Network.HealAll()
		c.AwaitReady()
		a.expectAllSavedUsage()
	})
}

// expectUnreported checks that a report has one gap, which contains a time.
func (a billedApp) expectUnreported(r usage.Report, at time.Time, longest time.Duration) {
	a.T.Helper()
	if len(r.Gaps) != 1 || !r.Complete {
		a.Fatalf("the report has complete=%t and the gaps %v", r.Complete, r.Gaps)
	}
	if g := r.Gaps[0]; g.Kind != coverage.Unreported || g.Start.After(at) || !g.End.After(at) || g.End.Sub(g.Start) > longest {
		a.Fatalf("messages were lost at %v, but the gap is: %v", at, g)
	}
}

// A node takes 7 messages in the last half second of January, and never reports them. Its death is known only in February.
func TestStatementNamesTheUsageOfAFailedNode(t *testing.T) {
	for _, role := range []string{"gateway", "follower", "leader"} {
		t.Run(role, func(t *testing.T) {
			nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1, Manual: true}, func(c *nodetest.Cluster) {
				failure := time.Date(2000, 2, 1, 0, 0, 0, 0, time.UTC).Add(-time.Second / 2)
				time.Sleep(time.Until(failure) - 30*time.Second)
				c.Start()
				leader := c.Leader().Index
				node := c.Nodes[map[string]int{"gateway": 3, "follower": (leader + 1) % 3, "leader": leader}[role]]
				a := billedApp{c.App().On((leader + 2) % 3)}
				a.signUp(`"name":"Acme"`, "shop")
				time.Sleep(nodetest.Spread)
				failing := billedApp{a.On(node.Index)}
				failing.send("room", 100)
				time.Sleep(time.Until(failure))
				failing.send("room", 7)
				c.Network.Isolate(nodetest.NodeIP(node.Index))
				if role == "gateway" {
					a.Must(node.Stop())
					a.Expect(a.Log(), "no core node has confirmed the last usage")
				} else {
					node.Kill()
				}
				time.Sleep(30 * time.Second)
				a.expectUnreported(a.expectStatements("/accounts/acme/statements", "20000201T0000Z-1-1=100").Statements[0].Report, failure, 15*time.Second)
				a.expectUnreported(a.report("start=2000-01&end=2000-02"), failure, 15*time.Second)
			})
		})
	}
}

func TestGracefulRestartsLeaveNoGap(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1}, func(c *nodetest.Cluster) {
		a := billedApp{c.Demo()}
		for _, n := range c.Nodes {
			time.Sleep(usageCommitted)
			billedApp{a.On(n.Index)}.send("room", 5)
			a.Must(n.Stop())
			c.Start()
		}
		for _, interval := range []time.Duration{0, 30 * time.Millisecond, 700 * time.Millisecond, 15 * time.Second} {
			a.stopAll(interval)
			c.Start()
			time.Sleep(usageCommitted)
		}
		time.Sleep(changeFinal)
		if r := a.report(""); len(r.Gaps) > 0 {
			a.Fatalf("the report has the gaps %v", r.Gaps)
		}
	})
}

// No boot that has received the reports of the failed node runs when the next leader takes over.
func TestFailureWithoutASurvivingWitnessLeavesAGap(t *testing.T) {
	killAll := func(a billedApp) {
		var crashes sync.WaitGroup
		for _, n := range a.Nodes {
			crashes.Go(n.Kill)
		}
		crashes.Wait()
	}
	for name, test := range map[string]struct {
		nodes, gateways int
		fail            func(billedApp)
	}{
		"single node": {1, 0, killAll},
		"all nodes":   {3, 1, killAll},
		"all nodes, which then run alone": {3, 0, func(a billedApp) {
			killAll(a)
			for _, n := range a.Nodes {
				n.Start()
				time.Sleep(2 * time.Second)
				a.Must(n.Stop())
			}
		}},
		"isolated gateway node, while the cluster stops": {1, 1, func(a billedApp) {
			a.Network.Isolate(nodetest.NodeIP(1))
			a.stopAll(0)
			a.Network.HealAll()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, nodetest.Options{Nodes: test.nodes, Gateways: test.gateways}, func(c *nodetest.Cluster) {
				a := billedApp{c.Demo()}
				time.Sleep(2 * usageCommitted)
				billedApp{a.On(len(c.Nodes) - 1)}.send("room", 7)
				failure := time.Now()
				test.fail(a)
				c.Start()
				time.Sleep(usageCommitted)
				before := a.report("")
				a.expectUnreported(before, failure, 70*time.Second)

				a.stopAll(0)
				c.Start()
				time.Sleep(usageCommitted)
				if after := a.report(""); !slices.Equal(before.Gaps, after.Gaps) {
					a.Fatalf("a graceful restart has changed the gaps from %v to %v", before.Gaps, after.Gaps)
				}
			})
		})
	}
}

func TestNodeThatFailsBeforeItsFirstReportLeavesAGap(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 1, Gateways: 1}, func(c *nodetest.Cluster) {
		a, gateway := billedApp{c.App()}, c.Nodes[1]
		a.signUp(`"name":"Acme"`, "shop")
		time.Sleep(usageCommitted)
		a.Must(gateway.Stop())
		second := time.Now().Add(usageCommitted).Truncate(time.Second)
		time.Sleep(time.Until(second) + 10*time.Millisecond)
		gateway.Start()
		gateway.AwaitReady()
		billedApp{a.On(1)}.send("room", 7)
		failure := time.Now()
		gateway.Kill()
		time.Sleep(3 * usageCommitted)
		a.expectPublished("", 0, 0)
		a.expectUnreported(a.report(""), failure, 15*time.Second)
	})
}

// Only one node has a marker, and whichever node leads next must learn of it.
func TestCrashMarkerOfAnyNodeLeavesAGap(t *testing.T) {
	for node := range 3 {
		t.Run(fmt.Sprint(node), func(t *testing.T) {
			nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
				a, path := billedApp{c.Demo()}, filepath.Join(c.Nodes[node].Config.Node.DataDir, "usage-open")
				time.Sleep(2 * usageCommitted)
				marker, err := os.ReadFile(path)
				a.Must(err)
				failure := time.Now()
				a.stopAll(0)
				a.Must(os.WriteFile(path, marker, 0o600))
				time.Sleep(time.Minute)
				c.Start()
				time.Sleep(2 * time.Minute)
				a.expectUnreported(a.report(""), failure, 70*time.Second)

				a.stopAll(0) // the same crash is now too old for another gap
				a.Must(os.WriteFile(path, marker, 0o600))
				c.Start()
				time.Sleep(usageCommitted)
				a.expectUnreported(a.report(""), failure, 70*time.Second)
			})
		})
	}
}

// The node serves clients before the leader has taken over the meter, or has advanced the watermark.
func TestFailureRightAfterAClusterStartLeavesAGap(t *testing.T) {
	for _, size := range []struct{ nodes, gateways, firstKilled int }{{1, 0, 0}, {3, 0, 0}, {1, 1, 1}} {
		for _, downtime := range []time.Duration{5000, 5500, 80_000, 600_000} {
			t.Run(fmt.Sprint(size, downtime*time.Millisecond), func(t *testing.T) {
				nodetest.Run(t, nodetest.Options{Nodes: size.nodes, Gateways: size.gateways}, func(c *nodetest.Cluster) {
					a := billedApp{c.Demo()}
					time.Sleep(usageCommitted)
					for _, n := range slices.Backward(c.Nodes) { // the next start does not wait for the lease of the gateway node
						a.Must(n.Stop())
					}
					time.Sleep(downtime * time.Millisecond)
					c.Start()
					billedApp{a.On(size.firstKilled)}.send("room", 7)
					failure := time.Now()
					for _, n := range c.Nodes[size.firstKilled:] {
						n.Kill()
					}
					c.Start()
					time.Sleep(2 * usageCommitted)
					gaps := a.report("").Gaps
					if !slices.ContainsFunc(gaps, func(g usage.Gap) bool {
						return g.Kind == coverage.Unreported && !g.Start.After(failure) && g.End.After(failure)
					}) {
						a.Fatalf("messages were lost at %v, but the gaps are %v", failure, gaps)
					}
				})
			})
		}
	}
}

func TestFailureDoesNotMarkAnEarlierGracefulStop(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1}, func(c *nodetest.Cluster) {
		a := billedApp{c.Demo()}
		time.Sleep(2 * usageCommitted)
		a.stopAll(0)
		c.Start()
		time.Sleep(3500 * time.Millisecond)
		failure := time.Now()
		c.Nodes[3].Kill()
		time.Sleep(2 * usageCommitted)
		a.expectUnreported(a.report(""), failure, 15*time.Second)
	})
}

// The node that accepts the messages has waited minutes for a quorum.
func TestCrashAfterALongWaitIsDatedCorrectly(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		a := billedApp{c.Demo()}
		time.Sleep(usageCommitted)
		a.stopAll(0)
		c.Nodes[0].Start()
		time.Sleep(3 * time.Minute)
		c.Start()
		a.send("room", 7)
		failure := time.Now()
		for _, n := range c.Nodes {
			n.Kill()
		}
		for _, n := range c.Nodes[1:] {
			a.Must(os.Remove(filepath.Join(n.Config.Node.DataDir, "usage-open")))
		}
		c.Start()
		time.Sleep(2 * usageCommitted)
		a.expectUnreported(withoutOutages(a.report("start=2000-01-01T00:03Z&end=2000-01-01T00:04Z")), failure, time.Minute)
	})
}

func TestStartWithoutAQuorumAddsNoGap(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		a := billedApp{c.Demo()}
		time.Sleep(usageCommitted)
		failure := time.Now()
		for _, n := range c.Nodes {
			n.Kill()
		}
		time.Sleep(10 * time.Minute)
		for _, n := range c.Nodes {
			n.Start()
			time.Sleep(2 * time.Second)
			a.Must(n.Stop())
		}
		c.Start()
		time.Sleep(2 * usageCommitted)
		a.expectUnreported(withoutOutages(a.report("")), failure, 70*time.Second)
	})
}

func withoutOutages(r usage.Report) usage.Report {
	r.Gaps = slices.DeleteFunc(r.Gaps, func(g usage.Gap) bool { return g.Kind == coverage.Unobserved })
	return r
}

// The marker of the node also covers the time before the leader started, but the leader has seen that boot alive.
func TestCrashSoonAfterADeploymentLeavesOneGap(t *testing.T) {
	for _, downtime := range []time.Duration{0, 38 * time.Second} {
		t.Run(downtime.String(), func(t *testing.T) {
			nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
				a := billedApp{c.Demo()}
				time.Sleep(time.Minute)
				a.stopAll(0)
				c.Start()
				time.Sleep(7 * time.Second)
				failure := time.Now()
				c.Nodes[(c.Leader().Index+1)%3].Kill()
				time.Sleep(downtime)
				c.Start()
				time.Sleep(2 * usageCommitted)
				a.expectUnreported(a.report(""), failure, 15*time.Second)
			})
		})
	}
}

// The leader after each deployment widens the gap of the crash. Only a fourth crash would cover the rest of the day.
func TestWidenedGapCountsOnceTowardTheDailyLimit(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		a := billedApp{c.Demo()}
		for range 3 {
			time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(75 * time.Second)))
			c.Nodes[(c.Leader().Index+1)%3].Kill()
			c.Start()
			time.Sleep(usageCommitted)
			a.stopAll(0)
			c.Start()
		}
		time.Sleep(time.Minute)
		if gaps := a.report("").Gaps; len(gaps) != 3 || gaps[2].End.Sub(gaps[2].Start) > time.Minute {
			a.Fatalf("the report has the gaps %v", gaps)
		}
	})
}

// The other nodes have no markers, so only the damaged one can name the lost messages.
func TestNodeStartsWithDamagedFilesOfItsLastStop(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		a.loseQuorum()
		failure := time.Now()
		a.Must(c.Nodes[0].Stop())
		for _, name := range damage.UsageFiles {
			a.Must(os.Truncate(filepath.Join(c.Nodes[0].Config.Node.DataDir, name), 10))
		}
		for _, n := range c.Nodes[1:] {
			a.Must(os.Remove(filepath.Join(n.Config.Node.DataDir, "usage-open")))
		}
		c.Start()
		a.expectPublished("", 100, 100)
		a.expectUnreported(a.report(""), failure, time.Minute)
		a.Expect(a.Log(), "saved usage is unreadable")
	})
}
