package config

// The values of node.role.
const (
	RoleCore    = "core"
	RoleGateway = "gateway"
)

// IsGateway reports whether this is a gateway node, which only holds client connections.
func (n *Node) IsGateway() bool { return n.Role == RoleGateway }

// withoutCoreSettings clears what a gateway node ignores, so that it can use the same file as the core nodes.
func (n *Node) withoutCoreSettings() {
	if n.IsGateway() {
		n.DataDir, n.BootstrapExpect, n.GossipListen, n.GossipAdvertise, n.OrderedStart = "", 0, "", "", false
	}
}

// role validates node.role.
func (c checker) role() {
	n := &c.cfg.Node
	if n.Role != "" {
		c.oneOf("node.role", n.Role, RoleCore, RoleGateway)
	}
	if n.IsGateway() && len(n.Join) == 0 {
		c.bad("node.join", "is empty, but a gateway node cannot run without core nodes; list their gossip addresses")
	}
}
