package wholenode

import (
	"slices"
	"sync"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/transport/billing/coverage"
	"innkeeper/transport/billing/usage"
)

// stopWithoutQuorum leaves 100 committed messages, and 7 that only the file of the first node has.
func (a billedApp) stopWithoutQuorum() {
	a.loseQuorum()
	a.Must(a.Nodes[0].Stop())
}

func (a billedApp) loseQuorum() {
	a.send("room", 100)
	time.Sleep(usageCommitted)
	a.send("room", 7)
	a.Nodes[1].Kill()
	a.Nodes[2].Kill()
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

// outage describes how the cluster of withoutSavedUsage was down.
type outage struct{ alone, stopped time.Duration }

// withoutSavedUsage runs a test on the second node, while the first is still stopped and has 7 messages of acme in its file. The account
// neighbor has had traffic on that node too, all of which is committed.
func withoutSavedUsage(t *testing.T, down outage, test func(billedApp)) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		a := billedApp{c.App()}
		a.control("POST", "/accounts", `{"id":"neighbor"}`)
		a.addApp("neighbor", "blog")
		a.send("room", 5)
		a.signUp(`"name":"Acme"`, "shop")
		a.loseQuorum()
		time.Sleep(down.alone)
		a.Must(c.Nodes[0].Stop())
		time.Sleep(down.stopped)
		c.Nodes[1].Start()
		c.Nodes[2].Start()
		c.Nodes[1].AwaitReady()
		time.Sleep(usageCommitted)
		test(billedApp{a.On(1)})
	})
}

// expectDropped checks that only acme's report has a gap, within the first minute, in which loseQuorum has sent its messages.
func (a billedApp) expectDropped() {
	a.T.Helper()
	r := a.report("account=acme")
	r.Gaps = slices.DeleteFunc(r.Gaps, func(g usage.Gap) bool { return g.Kind == coverage.Unreported }) // the crashes leave their own
	if r.Complete || len(r.Gaps) == 0 || r.Gaps[0].Kind != coverage.Dropped || !r.Gaps[0].Start.Equal(r.Start) || r.Gaps[0].End.Sub(r.Start) > time.Minute {
		a.Fatalf("the report has complete=%t and the gaps %v", r.Complete, r.Gaps)
	}
	all := a.report("split=account")
	for i, row := range all.Rows {
		inExport, alone := all.Only(all.Rows[i:i+1]).Complete, a.report("split=account&account="+row.Account).Complete
		if want := row.Account != "acme"; inExport != want || alone != want {
			a.Fatalf("%s has complete=%t in the export, and %t in its own report", row.Account, inExport, alone)
		}
	}
	a.Expect(a.Log(), "saved usage has expired")
}

func (a billedApp) expectAllSavedUsage() {
	a.T.Helper()
	a.expectPublished("", 107, 107)
	time.Sleep(changeFinal)
	if r := a.report("account=acme"); !r.Complete {
		a.Fatalf("the report has the gaps %v", r.Gaps)
	}
}

// changeFinal is how long the watermark may take to pass a change.
const changeFinal = time.Minute + usageCommitted

func TestSavedUsageIsNotBilledToTheNextAppWithItsID(t *testing.T) {
	withoutSavedUsage(t, outage{}, func(a billedApp) {
		a.control("DELETE", "/apps/shop", "")
		a.control("POST", "/accounts", `{"id":"next"}`)
		time.Sleep(2 * time.Minute) // the ID is free once the app's data is removed
		a.control("POST", "/accounts/next/apps", `{"id":"shop"}`)
		a.Start()
		time.Sleep(changeFinal)
		a.expectMessages("account=next", "next/=0 next/shop=0")
		a.expectDropped()
	})
}

func TestSavedUsageWaitsForItsNode(t *testing.T) {
	withoutSavedUsage(t, outage{}, func(a billedApp) {
		time.Sleep(10 * time.Minute)
		a.Start()
		a.expectAllSavedUsage()
	})
}

func TestSavedUsageOfADeletedAppIsBilledToItsAccount(t *testing.T) {
	withoutSavedUsage(t, outage{stopped: time.Hour}, func(a billedApp) {
		a.control("DELETE", "/apps/shop", "")
		time.Sleep(2 * time.Minute)
		a.Start()
		a.expectAllSavedUsage()
	})
}

func (a billedApp) sellShop() {
	a.control("POST", "/accounts", `{"id":"buyer"}`)
	a.control("PATCH", "/apps/shop", `{"accountId":"buyer"}`)
	time.Sleep(usageCommitted)
}

func TestLateUsageOfAMovedAppBecomesAGap(t *testing.T) {
	for name, down := range map[string]outage{"short": {}, "stopped for long": {stopped: time.Hour}, "alone for long": {alone: 5 * time.Minute}} {
		t.Run(name, func(t *testing.T) {
			withoutSavedUsage(t, down, func(a billedApp) {
				a.sellShop()
				a.Start()
				a.Must(a.Nodes[0].Stop()) // it writes the file again
				a.Start()
				time.Sleep(changeFinal)
				a.expectMessages("split=account&account=buyer", "buyer/=0 buyer/shop=0")
				a.expectDropped()
			})
		})
	}
}

// The file arrives before the first sample of a new leader, although its period has long been final.
func TestLateUsageOfAMovedAppAtARestart(t *testing.T) {
	withoutSavedUsage(t, outage{stopped: time.Hour}, func(a billedApp) {
		a.sellShop()
		a.Nodes[1].Kill()
		a.Nodes[2].Kill()
		a.Start()
		time.Sleep(usageCommitted)
		a.expectMessages("split=account&account=buyer", "buyer/=0 buyer/shop=0")
	})
}
