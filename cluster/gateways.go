package cluster

import (
	"slices"
	"strings"
	"time"
)

// GatewayPrefix begins the ID of every gateway node. The role is part of the ID because it never changes, and because a node must
// know it of a peer that is not a member yet.
const GatewayPrefix = "gw-"

// IsGateway reports whether a node ID belongs to a gateway node. A gateway node is a member with a lease, but it is no Raft server,
// owns and replicates nothing, does not gossip, and links only with core nodes.
func IsGateway(node string) bool { return strings.HasPrefix(node, GatewayPrefix) }

const (
	// forgetGatewayAfter is how long a dead gateway node stays in the member list, for operators to see.
	forgetGatewayAfter = time.Minute
	// gatewaysPerChange bounds the gateway nodes that join in one commit, so that a mass start does not delay a failover.
	gatewaysPerChange = 16
)

// core returns the view without gateway nodes. Everything that counts a majority or places data uses it.
func (v *View) core() *View {
	gateway := func(m Member) bool { return IsGateway(m.Node) }
	if !slices.ContainsFunc(v.Members, gateway) {
		return v
	}
	core := *v
	core.Members = slices.DeleteFunc(slices.Clone(v.Members), gateway)
	return &core
}

// expiredGateways lists the gateway nodes that have been dead for forgetGatewayAfter.
func expiredGateways(view *View, known memberHistory, now time.Duration) (nodes []string) {
	for _, m := range view.Members {
		if IsGateway(m.Node) && m.State == Dead && now-known[m.Node].since >= forgetGatewayAfter {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

// limitGateways postpones the joining gateway nodes beyond gatewaysPerChange.
func limitGateways(joined map[string]Member) {
	n := 0
	for node := range joined {
		if IsGateway(node) {
			if n++; n > gatewaysPerChange {
				delete(joined, node)
			}
		}
	}
}
