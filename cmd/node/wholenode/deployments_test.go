package wholenode

import (
	"slices"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

const firstKey, secondKey = "demo.web:first", "demo.web:second"

// fileWithKey returns the apps of a file that has one key beside nodetest.DemoKey.
func fileWithKey(key string) string {
	return demoFile(`,{"key":"`+key+`","capability":{"*":["*"]}}`, "")
}

// rollOut restarts nodes one by one with a file that has a key.
func (a tenant) rollOut(key string, nodes ...*nodetest.Node) {
	for _, n := range slices.Backward(nodes) {
		a.Must(n.Stop())
		withApps(a.T, fileWithKey(key))(&n.Config)
		n.Start()
		a.AwaitReady()
	}
}

// wantKey checks that, a little later, every running node accepts one key and refuses another.
func (a tenant) wantKey(accepted, refused string) {
	a.T.Helper()
	time.Sleep(5*time.Second + nodetest.Spread)
	for _, n := range a.Nodes {
		if n.Running() {
			a.Must(tenant{a.On(n.Index)}.publishWith(accepted, "room"))
			a.Refused(tenant{a.On(n.Index)}.publishWith(refused, "room"), "status 401")
		}
	}
}

func withFirstKey(t *testing.T) func(*config.Config) {
	return func(cfg *config.Config) {
		withApps(t, fileWithKey(firstKey))(cfg)
		cfg.Cluster.Secrets = []string{"without-a-secret-the-cluster-is-never-healthy"}
	}
}

func TestRollbackOfOneNode(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1, Configure: withFirstKey(t)}, func(c *nodetest.Cluster) {
		const mistyped = "demo.wbe:first"
		a := tenant{c.Demo()}
		created := a.CreateKey(`{"*":["*"]}`)
		a.rollOut(mistyped, c.Nodes[2:]...)
		a.wantKey(mistyped, firstKey)
		a.rollOut(firstKey, c.Nodes[2]) // the gateway node's file does not count
		a.wantKey(firstKey, mistyped)
		a.wantKey(created, mistyped)
		a.AwaitStatus(`"healthy"`, true)
	})
}

func TestRollbackWithDeadMembers(t *testing.T) {
	for name, lose := range map[string]func(tenant) (remaining []*nodetest.Node){
		"scale-down": func(a tenant) []*nodetest.Node {
			a.Must(a.Nodes[3].Stop())
			return a.Nodes[:3]
		},
		"replaced volume": func(a tenant) []*nodetest.Node {
			n := a.Nodes[3]
			n.Kill()
			n.ReplaceDisks()
			a.Start()
			return a.Nodes
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, nodetest.Options{Nodes: 4, Configure: withFirstKey(t)}, func(c *nodetest.Cluster) {
				const thirdKey = "demo.web:third"
				a := tenant{c.Demo()}
				a.rollOut(secondKey, c.Nodes...)
				remaining := lose(a)
				a.wantKey(secondKey, firstKey)
				a.rollOut(firstKey, remaining...)
				a.wantKey(firstKey, secondKey)
				a.rollOut(thirdKey, remaining...)
				a.wantKey(thirdKey, firstKey)

				c.Start() // after the scale-down, a node returns with the second key
				a.wantKey(thirdKey, secondKey)
			})
		})
	}
}

// TestIgnoredFilesDegradeTheStatus follows both remedies that the status names.
func TestIgnoredFilesDegradeTheStatus(t *testing.T) {
	nodetest.Run(t, nodetest.Options{Nodes: 3, Configure: withFirstKey(t)}, func(c *nodetest.Cluster) {
		a := tenant{c.Demo()}
		a.rollOut(secondKey, c.Nodes[2])
		a.wantKey(secondKey, firstKey)
		a.Must(c.Nodes[2].Stop())
		a.wantKey(secondKey, firstKey)
		a.Expect(a.AwaitStatus("config_ignored", true), `"degraded"`, "innkeeper config apply FILE")
		a.must(a.apply(fileWithKey(firstKey)))
		a.wantKey(firstKey, secondKey)
		a.AwaitStatus("config_ignored", false)

		c.Start()
		a.must(a.apply(fileWithKey("demo.web:third")))
		a.Expect(a.AwaitStatus("config_ignored", true), `"degraded"`, "reload the nodes")
		for _, n := range c.Nodes {
			a.Must(n.Reload(withApps(t, fileWithKey("demo.web:third"))))
		}
		a.AwaitStatus(`"healthy"`, true)
		a.wantKey("demo.web:third", firstKey)
	})
}
