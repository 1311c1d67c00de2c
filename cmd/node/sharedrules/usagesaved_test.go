package sharedrules

import (
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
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
		c.Nodes[1].Start()
		c.Nodes[2].Start()
		c.Nodes[1].AwaitReady()
		other := billedApp{a.On(1)}
		time.Sleep(usageCommitted)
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
	})
}
