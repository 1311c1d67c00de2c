package wholenode

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/billing/recorder"
)

// isolateWithUsage isolates a node that has 100 committed messages and 7 unreported ones, and waits until it is declared dead.
func (a billedApp) isolateWithUsage(node int) {
	a.signUp(`"name":"Acme"`, "shop")
	time.Sleep(nodetest.Spread)
	isolated := billedApp{a.On(node)}
	isolated.send("room", 100)
	time.Sleep(time.Until(time.Now().Add(usageCommitted).Truncate(time.Second).Add(time.Second / 2))) // between two reports
	isolated.send("room", 7)
	a.Network.Isolate(nodetest.NodeIP(node))
	time.Sleep(20 * time.Second)
}

// The node rejoins with a new boot.
func TestUsageOfAnIsolatedNode(t *testing.T) {
	const gateway = 3
	for name, test := range map[string]struct {
		node int
		sold bool
	}{"core": {0, false}, "core, app moved": {0, true}, "gateway": {gateway, false}, "gateway, app moved": {gateway, true}} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1}, func(c *nodetest.Cluster) {
				a := billedApp{c.App().On(1)}
				a.isolateWithUsage(test.node)
				if test.sold {
					a.sellShop()
				}
				time.Sleep(30 * time.Second)
				c.Network.HealAll()
				c.AwaitReady()
				if !test.sold {
					a.expectAllSavedUsage()
					return
				}
				time.Sleep(3 * usageCommitted)
				a.expectMessages("split=account&account=buyer", "buyer/=0 buyer/shop=0")
				a.expectDropped()
			})
		})
	}
}

// The leader crashes at about the time at which it has the report of a gateway node, but has not committed it.
func TestUsageOfAGatewayNodeSurvivesTheLeader(t *testing.T) {
	for _, crashAfter := range []time.Duration{2 * time.Second, 3 * time.Second} {
		t.Run(crashAfter.String(), func(t *testing.T) {
			nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1}, func(c *nodetest.Cluster) {
				a := billedApp{c.App()}
				a.isolateWithUsage(3)
				c.Network.HealAll()
				c.AwaitReady()
				time.Sleep(crashAfter)
				c.Leader().Kill()
				c.Start()
				time.Sleep(usageCommitted)
				a.expectAllSavedUsage()
			})
		})
	}
}

// The app moves and the node returns in the last minute of January.
func TestStatementNamesDroppedUsage(t *testing.T) {
	withoutSavedUsage(t, outage{stopped: 31*24*time.Hour - 80*time.Second}, func(a billedApp) {
		a.sellShop()
		a.Start()
		time.Sleep(usageCommitted)
		a.expectDropped()
		time.Sleep(30 * time.Second)
		a.expectDroppedInStatement()
	})
}

// The app moves in January, and the node returns when the statements have been issued.
func TestIssuedStatementGainsDroppedUsage(t *testing.T) {
	withoutSavedUsage(t, outage{stopped: 31*24*time.Hour - 80*time.Second}, func(a billedApp) {
		a.sellShop()
		time.Sleep(changeFinal)
		a.expectStatements("/accounts/acme/statements", "20000201T0000Z-1-1=100")
		a.Start()
		time.Sleep(3 * usageCommitted)
		a.expectDroppedInStatement()
	})
}

func (a billedApp) expectDroppedInStatement() {
	a.T.Helper()
	acme := a.expectStatements("/accounts/acme/statements", "20000201T0000Z-1-1=100").Statements[0]
	buyer := a.expectStatements("/accounts/buyer/statements", "20000201T0000Z-1-1=0").Statements[0]
	if acme.Complete || !buyer.Complete {
		a.Fatalf("the statement of the seller has the gaps %v, and that of the buyer has %v", acme.Gaps, buyer.Gaps)
	}
	own, err := a.asCustomer(a.token("acme").Token, "statements")
	a.Must(err)
	a.Expect(own, `"dropped"`)
}

// The node first runs without its file, so that the ticks advance. The neighbor has only a failed request in that file, which is not billed.
func TestExpiredUsageBecomesAGap(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3}, func(c *nodetest.Cluster) {
		a, neighbor := billedApp{c.App()}, billedApp{c.Demo()}
		neighbor.send("room", 5)
		a.signUp(`"name":"Acme"`, "shop")
		a.loseQuorum()
		time.Sleep(usageCommitted) // the lease ends
		_, err := a.Call("GET", a.URL("/stats?key="+neighbor.Key), "")
		a.Refused(err, "quorum")
		a.Must(c.Nodes[0].Stop())
		file, aside := filepath.Join(c.Nodes[0].Config.Node.DataDir, recorder.SavedFile), filepath.Join(t.TempDir(), "file")
		a.Must(os.Rename(file, aside))
		c.Start()
		time.Sleep(12 * time.Minute)
		a.Must(c.Nodes[0].Stop())
		a.Must(os.Rename(aside, file))
		c.Start()
		a.expectPublished("", 100, 100)
		a.expectDropped()
	})
}

func TestSavedUsageOfADeletedAccountBecomesAGap(t *testing.T) {
	withoutSavedUsage(t, outage{}, func(a billedApp) {
		a.control("DELETE", "/apps/shop", "")
		a.control("DELETE", "/accounts/acme", "")
		time.Sleep(usageCommitted)
		a.Start()
		a.expectPublished("", 100, 100)
		a.expectDropped()
	})
}

func TestAppThatMovesDuringARestartHasNoGap(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Configure: func(cfg *config.Config) { cfg.Apps[0].Account = "acme" }}, func(c *nodetest.Cluster) {
		a := billedApp{c.Demo()}
		a.stopWithoutQuorum()
		for _, n := range c.Nodes {
			n.Config.Apps = slices.Clone(n.Config.Apps)
			n.Config.Apps[0].Account = "buyer"
		}
		c.Start()
		a.expectAllSavedUsage()
		a.expectMessages("split=account&account=buyer", "buyer/=0 buyer/demo=0")
	})
}
