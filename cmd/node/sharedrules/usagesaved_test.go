package sharedrules

import (
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/transport/telemetry/meter/coverage"
)

// stopWithoutQuorum leaves 100 committed messages, and 7 that only the file of the first node has.
func (a billedApp) stopWithoutQuorum() {
	a.send("room", 100)
	time.Sleep(usageCommitted)
	a.send("room", 7)
	a.Nodes[1].Kill()
	a.Nodes[2].Kill()
	a.Must(a.Nodes[0].Stop())
}

// The cluster stops in January and starts in February. It may crash while the file is delivered.
func TestSavedUsageIsBilledInTheCycleOfTheStop(t *testing.T) {
	for _, crashAfter := range []time.Duration{0, 500 * time.Millisecond, 1500 * time.Millisecond, 2500 * time.Millisecond} {
		t.Run(crashAfter.String(), func(t *testing.T) {
			nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
				a := billedApp{c.App()}
				a.signUp(`"name":"Acme"`, "shop")
				a.stopWithoutQuorum()
				time.Sleep(32 * 24 * time.Hour)
				c.Start()
				if crashAfter > 0 {
					time.Sleep(crashAfter)
					var crashes sync.WaitGroup // Kill can block, and the others must not continue without the file
					for _, n := range c.Nodes {
						crashes.Go(n.Kill)
					}
					crashes.Wait()
					c.Start()
				}
				a.send("room", 2)
				a.expectPublished("month=2000-01", 107, 107)
				a.expectPublished("month=2000-02", 2, 2)
				a.expectStatements("/accounts/acme/statements", "20000201T0000Z-1-1=107")
			})
		})
	}
}

func TestSavedUsageIsNotBilledToTheNextAppWithItsID(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		a.stopWithoutQuorum()
		a.continueWithoutSavedUsage()
		other := billedApp{a.On(1)}
		other.control("DELETE", "/apps/shop", "")
		other.control("POST", "/accounts", `{"id":"next"}`)
		time.Sleep(2 * time.Minute) // the ID is free once the app's data is removed
		other.control("POST", "/accounts/next/apps", `{"id":"shop"}`)
		c.Nodes[0].Start()
		c.Nodes[0].AwaitReady()
		time.Sleep(3 * usageCommitted)
		a.expectMessages("account=next", "next/=0 next/shop=0")
		time.Sleep(10 * time.Minute)
		a.Expect(c.Log(), "saved usage has expired")
		a.expectDropped()
	})
}

// expectDropped checks that the report names the first minute, in which stopWithoutQuorum has sent its messages.
func (a billedApp) expectDropped() {
	a.T.Helper()
	r := a.report("account=acme")
	if r.Complete || len(r.Gaps) == 0 || r.Gaps[0].Kind != coverage.Dropped || !r.Gaps[0].Start.Equal(r.Start) || r.Gaps[0].End.Sub(r.Start) > 2*time.Minute {
		a.Fatalf("the report has complete=%t and the gaps %v", r.Complete, r.Gaps)
	}
}

// continueWithoutSavedUsage starts the two nodes that stopWithoutQuorum has killed.
func (a billedApp) continueWithoutSavedUsage() {
	a.Nodes[1].Start()
	a.Nodes[2].Start()
	a.Nodes[1].AwaitReady()
	time.Sleep(usageCommitted)
}

func TestSavedUsageWaitsForItsNode(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.signUp(`"name":"Acme"`, "shop")
		a.stopWithoutQuorum()
		a.continueWithoutSavedUsage()
		time.Sleep(10 * time.Minute)
		c.Start()
		a.expectPublished("", 107, 107)
		if r := a.report("account=acme"); !r.Complete {
			a.Fatalf("the report has the gaps %v", r.Gaps)
		}
	})
}

// moveWithoutSavedUsage gives the app to another account, an hour after the first node has saved usage of it.
func (a billedApp) moveWithoutSavedUsage() {
	a.signUp(`"name":"Acme"`, "shop")
	a.stopWithoutQuorum()
	time.Sleep(time.Hour)
	a.continueWithoutSavedUsage()
	other := billedApp{a.On(1)}
	other.control("POST", "/accounts", `{"id":"buyer"}`)
	other.control("PATCH", "/apps/shop", `{"accountId":"buyer"}`)
	time.Sleep(usageCommitted)
}

func TestLateUsageOfAMovedAppBecomesAGap(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.moveWithoutSavedUsage()
		c.Start()
		a.Must(c.Nodes[0].Stop()) // it writes the file again
		c.Start()
		time.Sleep(10 * time.Minute)
		a.expectMessages("split=account&account=buyer", "buyer/=0 buyer/shop=0")
		a.expectDropped()
	})
}

// The file arrives before the first sample of a new leader, although its period has long been final.
func TestLateUsageOfAMovedAppAtARestart(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.moveWithoutSavedUsage()
		c.Nodes[1].Kill()
		c.Nodes[2].Kill()
		c.Start()
		time.Sleep(usageCommitted)
		a.expectMessages("split=account&account=buyer", "buyer/=0 buyer/shop=0")
	})
}
