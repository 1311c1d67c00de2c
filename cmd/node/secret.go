package node

import (
	"net"

	"innkeeper/cluster/secure"
	"innkeeper/transport/admin"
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
	if from, end, ok := n.certs.clientsValidity(); ok {
		s.TLS, s.FromMs, s.UntilMs = true, from.UnixMilli(), end.UnixMilli()
	}
	return s
}

// private reports whether only this machine reaches the cluster and gossip addresses. A gateway node has no gossip address.
func (a *addresses) private() bool {
	return Loopback(a.cluster) && (a.gossip == "" || Loopback(a.gossip))
}

// Loopback says whether only this machine reaches an address, "host:port". Names other than localhost are not looked up.
func Loopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return err == nil && (host == "localhost" || ip != nil && ip.IsLoopback())
}
