package wholenode

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

// sendSample creates a rule, and returns the outcome of its test.
func sendSample(a *nodetest.App, id, source, url string) string {
	a.T.Helper()
	a.Change("POST", "/rules", fmt.Sprintf(`{"id":%q,"source":%q,"target":{"url":%q}}`, id, source, url))
	var outcome string
	a.Eventually("the rule is active", func() (err error) {
		outcome, err = a.Admin("POST", "/v1/apps/"+a.ID+"/rules/"+id+"/test", `{}`)
		return err
	})
	return outcome
}

func TestAppsCannotReachTheListenersOfNodes(t *testing.T) {
	allowAll := func(cfg *config.Config) { cfg.Outbound.AllowPrivate = []string{"0.0.0.0/0", "::/0", "localhost"} }
	nodetest.Run(t, nodetest.Options{Nodes: 3, Gateways: 1, Configure: allowAll}, func(c *nodetest.Cluster) {
		a := c.App().Create()
		a.Change("POST", "/rules", `{"id":"keys","source":"channel.message","target":{"url":"http://`+nodetest.NodeIP(0)+nodetest.AdminPort+`/v1/apps/demo/keys"}}`)
		keys := mustAdmin(a, "GET", "/v1/apps/demo/keys", "")
		a.Must(a.MustOpen("ably/websocket", nodetest.Ann, "a").Publish("a", "hello"))
		a.AwaitStatus("node.admin_listen address", true)
		if after := mustAdmin(a, "GET", "/v1/apps/demo/keys", ""); after != keys {
			a.Fatalf("a message has changed the keys of another app: %s", after)
		}

		for i, target := range []struct{ addr, setting string }{
			{nodetest.NodeIP(0) + nodetest.AdminPort, "node.admin_listen"},
			{"localhost" + nodetest.AdminPort, "node.admin_listen"},
			{"0.0.0.0" + nodetest.AdminPort, "node.admin_listen"},
			{nodetest.NodeIP(1) + nodetest.AdminPort, "node.admin_listen"},
			{nodetest.NodeIP(3) + nodetest.AdminPort, "node.admin_listen"},
			{nodetest.NodeIP(2) + nodetest.ClusterPort, "node.cluster_listen"},
			{c.Nodes[2].GossipAddr(), "node.gossip_listen"},
		} {
			for _, source := range []string{"channel.state", "channel.before_publish"} {
				a := c.App().Create()
				a.Expect(sendSample(a, fmt.Sprint("rule", i), source, "http://"+target.addr+"/healthz"), target.setting, "use the address of your backend")
			}
		}
		if outcome := sendSample(a, "client", "channel.state", a.URL("/time")); !strings.Contains(outcome, `"status":`) {
			a.Fatalf("the client listener has not responded: %s", outcome)
		}
	})
}

func TestOnlyOwnAccountsReachPrivateAddresses(t *testing.T) {
	const url = "http://" + nodetest.BackendAddr + "/hook"
	allowNone := func(cfg *config.Config) { cfg.Outbound.AllowPrivate = nil }
	nodetest.Run(t, nodetest.Options{Configure: allowNone}, func(c *nodetest.Cluster) {
		c.Backend.HandleFunc("/hook", respond(`{"action":"accept","text":"internal"}`))
		create := func(account string) *nodetest.App {
			a := c.App()
			mustAdmin(a, "POST", "/v1/accounts", `{"id":"`+account+`"}`)
			mustAdmin(a, "POST", "/v1/accounts/"+account+"/apps", `{"id":"`+a.ID+`"}`)
			return a
		}
		own, customer, marked := c.App().Create(), create("acme"), create("mine")
		own.Must(c.Nodes[0].Reload(func(cfg *config.Config) { cfg.Admin.OwnAccounts = []string{"mine"} }))
		for i, source := range []string{"channel.state", "channel.message", "channel.before_publish"} {
			id := fmt.Sprint("rule", i)
			own.Expect(sendSample(own, id, source, url), "internal")
			marked.Expect(sendSample(marked, id, source, url), "internal")
			customer.Expect(sendSample(customer, id, source, url), "10.0.1.1 is a private address", "outbound.allow_private", "admin.own_accounts")
		}
	})
}

func TestFirstCustomerLeavesTheAppsOfTheFileConnected(t *testing.T) {
	oneAccount := func(cfg *config.Config) { cfg.Outbound.AllowPrivate, cfg.Apps[0].Account = nil, "mycorp" }
	nodetest.Run(t, nodetest.Options{Configure: oneAccount}, func(c *nodetest.Cluster) {
		c.Backend.HandleFunc("/hook", respond(`{"text":"internal"}`))
		own, customer := c.Demo(), c.App()
		mustAdmin(customer, "POST", "/v1/accounts", `{"id":"acme"}`)
		mustAdmin(customer, "POST", "/v1/accounts/acme/apps", `{"id":"`+customer.ID+`"}`)
		const url = "http://" + nodetest.BackendAddr + "/hook"
		own.Expect(sendSample(own, "state", "channel.state", url), "internal")
		customer.Expect(sendSample(customer, "state", "channel.state", url), "is a private address")
	})
}

func TestNoConnectionOfACustomerReachesPrivateAddresses(t *testing.T) {
	setup := outboundSetup{outbound: config.Outbound{AllowPrivate: []string{"kafka.example.com"}}, network: "192.168.0", before: func(o *outside) {
		apps := o.Nodes[0].Config.Apps
		for i := 1; i < len(apps); i++ {
			apps[i].Account = "customer"
		}
	}}
	setup.run(t, func(o *outside) {
		o.await(10 * time.Second) // only some kinds connect
		for i, k := range o.kinds {
			connected := false
			o.primary[i].eachConn(func(*forgettableConn) { connected = true })
			if want := k.ofNode || k.name == "kafka"; connected != want {
				o.T.Errorf("%s: connected is %v, want %v", k.name, connected, want)
			}
		}
	})
}
