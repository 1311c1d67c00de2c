package node

import (
	"fmt"
	"testing"

	"innkeeper/cmd/node/config"
	"innkeeper/transport/ably/wire"
)

// The simulator counts copies and breaks forwarders. This test covers real sockets with encryption, and a region without core nodes.
func TestMessagesAreForwardedWithinARegion(t *testing.T) {
	t.Parallel()
	cfg := settings(t.TempDir())
	cfg.Node.Region, cfg.Cluster.Secrets = "eu", []string{"a-secret-that-is-long-enough-0123456789"}
	owner := run(t, cfg).ready()
	var gateways []*running
	for range 3 {
		c := joining("", owner)
		c.Node.Role, c.Node.Region, c.Cluster.Secrets = config.RoleGateway, "us", cfg.Cluster.Secrets
		gateways = append(gateways, run(t, c))
	}
	var clients []*client
	for _, g := range gateways {
		clients = append(clients, g.ready().occupy("news"))
	}

	sent, stats := 0, owner.boot.Load().regional.Stats
	owner.until("message that crosses once", func() bool {
		before, text := stats(), fmt.Sprint("message ", sent)
		owner.post("news", text)
		sent++
		for _, c := range clients {
			if got := c.expect(wire.ActionMessage).Messages[0].Data; string(got) != text {
				t.Fatalf("received %q, want %q", got, text)
			}
		}
		after := stats()
		return after.Copies == before.Copies+1 && forwardedBy(gateways) > 0
	})
}

func forwardedBy(nodes []*running) (total uint64) {
	for _, n := range nodes {
		total += n.boot.Load().regional.Stats().Forwarded
	}
	return total
}
