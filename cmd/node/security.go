package node

import (
	"log/slog"
	"slices"

	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/findings"
	"innkeeper/cmd/node/internal/netaddr"
	"innkeeper/cmd/node/internal/tlscerts"
	"innkeeper/transport/admin"
)

// OpenCluster is what it means to have no cluster.secrets.
const OpenCluster = config.OpenCluster

// LogFindings writes the findings of a configuration to a log.
func LogFindings(log *slog.Logger, list []config.Problem) { findings.Log(log, list...) }

// checkSettings finds and logs what is unsafe in a configuration, unless the caller does; see Options.Findings.
func (n *Node) checkSettings(cfg config.Config) {
	if n.opts.Findings != nil {
		return
	}
	list := cfg.Findings()
	previous := n.ownFindings.Swap(&list)
	if previous == nil || !slices.Equal(*previous, list) {
		LogFindings(n.log, list)
	}
}

func (n *Node) configuredFindings() []config.Problem {
	if n.opts.Findings != nil {
		return n.opts.Findings()
	}
	return *n.ownFindings.Load()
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

// CheckCertificates says whether a node could serve with the certificates of a configuration now.
func CheckCertificates(c config.Config) error { return tlscerts.Check(c) }
