package wholenode

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/transport/billing/recorder"
)

// The node stops immediately after some publishes, at several phases of the meter's second and of its commit interval.
func TestGracefulStopKeepsAllUsage(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			nodetest.Run(t, nodetest.Options{Nodes: nodes}, func(c *nodetest.Cluster) {
				a := billedApp{c.App()}
				a.signUp(`"name":"Acme"`, "shop")
				for phase := range 6 {
					time.Sleep(usageCommitted + time.Duration(phase)*1170*time.Millisecond)
					a.send("room", 7)
					a.Must(c.Nodes[0].Stop())
					c.Start()
				}
				time.Sleep(usageCommitted)
				report, err := a.Admin("GET", "/v1/usage?account=acme", "")
				a.Must(err)
				a.Expect(strings.Join(strings.Fields(report), ""), `"published":42,`)
			})
		})
	}
}

// stopAll sends SIGTERM to one node after another, without waiting for any, and returns when all have exited.
func (a billedApp) stopAll(interval time.Duration) {
	var stops sync.WaitGroup
	for _, n := range a.Nodes {
		stops.Go(func() {
			if err := n.Stop(); err != nil {
				a.T.Error(err)
			}
		})
		time.Sleep(interval)
	}
	stops.Wait()
}

func (a billedApp) expectPublished(query string, least, most uint64) {
	a.T.Helper()
	time.Sleep(3 * usageCommitted)
	for _, row := range a.report("account=acme&" + query).Rows {
		if got := row.Messages.Published; got < least || got > most {
			a.Fatalf("the %s is billed for %d messages, want %d to %d", row.Scope, got, least, most)
		}
	}
}

// The cluster stays down for a day each time, and the usage must be billed on the day of the stop.
func TestNodesThatStopTogetherCommitTheirUsage(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		time.Sleep(usageCommitted)
		for phase := range 5 {
			time.Sleep(time.Duration(phase) * 1170 * time.Millisecond)
			for i := range c.Nodes {
				billedApp{a.On(i)}.send("room", 7)
			}
			began := time.Now()
			a.stopAll(0)
			time.Sleep(24 * time.Hour)
			c.Start()
			a.expectPublished(fmt.Sprintf("start=%s&end=%[1]s", began.UTC().Format(time.DateOnly)), 28, 28)
		}
		a.expectPublished("", 140, 140)
	})
}

// A publish without an answer may have been accepted.
func TestPublishesDuringAStopAreBilled(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		time.Sleep(usageCommitted)
		var sent, acknowledged atomic.Uint64
		for _, interval := range []time.Duration{0, 30 * time.Millisecond, 700 * time.Millisecond, 4 * time.Second} {
			var publishers sync.WaitGroup
			for i := range c.Nodes {
				publishers.Go(func() {
					for on := a.On(i); ; time.Sleep(23 * time.Millisecond) {
						sent.Add(1)
						if _, err := on.Call("POST", on.URL("/channels/room/messages?key="+a.Key), `{"data":"x"}`); err != nil {
							return
						}
						acknowledged.Add(1)
					}
				})
			}
			time.Sleep(time.Second)
			a.stopAll(interval)
			publishers.Wait()
			time.Sleep(time.Hour)
			c.Start()
			a.expectPublished("", acknowledged.Load(), sent.Load())
		}
	})
}

// The last node stops without a quorum. Its file is delivered after a long downtime, and again before and after its baselines have expired.
func TestSavedUsageIsBilledOnce(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		a.send("room", 100)
		time.Sleep(usageCommitted)
		a.send("room", 7)
		billedApp{a.On(3)}.send("room", 3)
		last := c.Nodes[0]
		c.Nodes[1].Kill()
		c.Nodes[2].Kill()
		a.Must(last.Stop())
		a.Must(c.Nodes[3].Stop())
		path := filepath.Join(last.Config.Node.DataDir, recorder.SavedFile)
		saved, err := os.ReadFile(path)
		a.Must(err)

		time.Sleep(24 * time.Hour)
		last.Start() // a boot without a quorum keeps the file
		time.Sleep(3 * time.Second)
		a.Must(last.Stop())
		c.Nodes[1].Start()
		c.Nodes[2].Start()
		for _, absence := range []time.Duration{time.Minute, 0, 61 * time.Second} {
			time.Sleep(absence)
			last.Start()
			last.AwaitReady()
			a.expectPublished("", 110, 110)
			if absence <= time.Minute && strings.Contains(c.Log(), "saved usage has expired") {
				a.Fatalf("after an absence of %v, the node warns of usage that was billed", absence)
			}
			if _, err := os.Stat(path); err == nil {
				a.Fatalf("the file remains after an absence of %v", absence)
			}
			if absence == 0 {
				time.Sleep(12 * time.Minute) // baselines expire only while all core nodes run
			}
			a.Must(last.Stop())
			a.Must(os.WriteFile(path, saved, 0o600))
		}
	})
}
