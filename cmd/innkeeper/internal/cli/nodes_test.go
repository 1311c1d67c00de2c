package cli

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"innkeeper/cluster"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/internal/testkit/nodetest"
	"innkeeper/cmd/node/config"
)

// withoutNames returns a client of the first node, on a machine that cannot resolve the name of any other node.
func withoutNames(a *nodetest.App) apiclient.Client {
	first := nodetest.NodeIP(0) + nodetest.AdminPort
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		if addr != first {
			return nil, &net.DNSError{Name: addr, IsNotFound: true}
		}
		return a.Host.Dial(ctx, addr)
	}
	transport := &http.Transport{DialContext: dial, DisableKeepAlives: true}
	return apiclient.Client{URL: &url.URL{Scheme: "http", Host: first}, HTTP: &http.Client{Transport: transport}}
}

// storedOnAll asks as innkeeper messages usage does, and returns the nodes that answered.
func storedOnAll(a *nodetest.App) (answered []string, missing error) {
	missing, err := askMembers(a.Context, withoutNames(a), func(m cluster.MemberStatus, at apiclient.Client) error {
		page, err := storedOn(a.Context, at, m.Node, 0)
		if err == nil {
			answered = append(answered, page.Node)
		}
		return err
	})
	a.Must(err)
	return answered, missing
}

func TestAllNodesAnswerWhileOneJoinsOrLeaves(t *testing.T) {
	configure := func(c *config.Config) {
		c.Node.BootstrapExpect = 3
		c.Apps[0].Namespaces = []config.Namespace{{ID: "kept", Persist: new(time.Hour)}}
	}
	nodetest.Run(t, nodetest.Options{Nodes: 4, Gateways: 1, Manual: true, Configure: configure}, func(c *nodetest.Cluster) {
		a, added := c.Demo(), c.Nodes[3]
		for _, n := range append(c.Nodes[:3:3], c.Nodes[4]) {
			n.Start()
		}
		c.AwaitReady()
		time.Sleep(5 * time.Second)
		for i := range 3 { // a slow network makes each state of the node last
			c.Network.Delay(nodetest.NodeIP(i), nodetest.NodeIP(3), 40*time.Millisecond, 0)
		}
		askUntil := func(phase string, done func() bool) {
			for ; !done(); time.Sleep(20 * time.Millisecond) {
				if _, missing := storedOnAll(a); missing != nil {
					a.Fatalf("while a node %s: %v", phase, missing)
				}
				for _, path := range []string{"/cluster?health=true", "/channels", "/rules", "/messages/deletions", "/v1/usage"} {
					if _, err := a.Admin("GET", path, ""); err != nil {
						a.Fatalf("%s while a node %s: %v", path, phase, err)
					}
				}
			}
		}
		for _, phase := range []string{"joins", "returns"} {
			added.Start()
			askUntil(phase, func() bool { return added.Ready() == nil })
			if answered, missing := storedOnAll(a); len(answered) != len(c.Nodes) {
				a.Fatalf("%v answered: %v", answered, missing)
			}
			stopped := make(chan error, 1)
			go func() { stopped <- added.Stop() }()
			askUntil("leaves", func() bool { return len(stopped) > 0 })
			a.Must(<-stopped)
		}

		c.Nodes[2].Kill()
		began := time.Now()
		if _, missing := storedOnAll(a); !strings.Contains(fmt.Sprint(missing), c.Nodes[2].ID()+": ") || time.Since(began) >= transitPatience {
			a.Fatalf("a crashed node is reported after %v as: %v", time.Since(began), missing)
		}
	})
}
