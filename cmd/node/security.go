package node

import (
	"innkeeper/cluster/secure"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/netaddr"
	"innkeeper/cmd/node/internal/server"
	"innkeeper/cmd/node/internal/tlscerts"
	"innkeeper/transport/admin"
	"innkeeper/transport/control"
)

// OpenCluster is what it means to have no cluster.secrets.
const OpenCluster = "anyone who can reach the cluster or gossip address of a node can join the cluster and read every key; set cluster.secrets"

// warnOpen logs that this node lets everybody into the cluster, if others than this machine reach it.
func (n *Node) warnOpen() {
	addr := n.addr.Load()
	if addr.private() {
		return
	}
	switch n.keys.Mode() {
	case secure.Open:
		n.log.Warn("the cluster has no secret: " + OpenCluster)
	case secure.Closing:
		n.log.Warn("nodes without a secret can join the cluster; remove " + secure.Plaintext + " from cluster.secrets when all nodes have the secret")
	}
}

// security is how this node guards its addresses, for operators.
func (n *Node) security() admin.Security {
	addr := n.addr.Load()
	s := admin.Security{Secret: string(n.keys.Mode()), Private: addr.private()}
	if from, end, ok := n.certs.ClientValidity(); ok {
		s.TLS, s.FromMs, s.UntilMs = true, from.UnixMilli(), end.UnixMilli()
	}
	return s
}

// private reports whether only this machine reaches the cluster and gossip addresses. A gateway node has no gossip address.
func (a *addresses) private() bool {
	return Loopback(a.cluster) && (a.gossip == "" || Loopback(a.gossip))
}

// Loopback says whether only this machine reaches an address, "host:port". Names other than localhost are not looked up.
func Loopback(addr string) bool { return netaddr.Loopback(addr) }

// Reachable is an address with a wildcard host replaced by the host of one at which the node is known to be reached; ""
// if either is none.
func Reachable(addr, known string) string { return netaddr.Reachable(addr, known) }

// warnReadable logs that others than this machine can read the admin address without a token or a certificate.
func (n *Node) warnReadable() {
	access := ""
	switch a := server.AccessOf(n.live.Load().Admin); {
	case n.cfg.Node.AdminListen == "" || Loopback(n.AdminAddr()) || n.cfg.Node.AdminTLS.ClientCAFile != "" || a.Anonymous != control.AnonymousViewer:
		return
	case a.HasTokens():
		access = "anyone who can reach it can read channels, client addresses and rules"
	default:
		access = "anyone who can reach it can read channels, client addresses and rules, download backups with all keys, and stop nodes"
	}
	n.log.Warn("the admin address is open: "+access+"; set admin.access and admin.anonymous", "listen", n.AdminAddr())
}

// CheckCertificates says whether a node could serve with the certificates of a configuration now.
func CheckCertificates(c config.Config) error { return tlscerts.Check(c) }
