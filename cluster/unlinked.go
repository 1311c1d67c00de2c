package cluster

import (
	"errors"
	"fmt"
	"time"

	"innkeeper/cluster/link"
)

// unlinkedFor is how long there may be no link with a node that gossip hears before that is reported. A node that has crashed is declared
// dead sooner.
const unlinkedFor = 10 * time.Second

// unlinked are the nodes that run, as gossip says, and have no link with this one. Owned by the steward.
type unlinked map[string]*outage

type outage struct {
	since time.Time
	told  bool
}

// look reports each node once that this one has had no link with for long, and lists them all. why is the reason, nil for a node that has
// a link, or whose refusal was logged.
func (u unlinked) look(nodes []gossipNode, now time.Time, why func(gossipNode) error, report func(gossipNode, error)) (list []string) {
	found := map[string]bool{}
	for _, n := range nodes {
		err := why(n)
		if err == nil {
			continue
		}
		found[n.Node] = true
		o := u[n.Node]
		if o == nil {
			o = &outage{since: now}
			u[n.Node] = o
		}
		if now.Sub(o.since) < unlinkedFor {
			continue
		}
		list = append(list, fmt.Sprintf("%s at %s (%v)", n.Node, n.addr, err))
		if !o.told {
			o.told = true
			report(n, err)
		}
	}
	for node := range u {
		if !found[node] {
			delete(u, node)
		}
	}
	return list
}

// Unlinked lists nodes that run, as gossip says, and with which this one has had no link for a while, with the reason.
func (c *Cluster) Unlinked() []string { return *c.apart.Load() }

// lookUnlinked is the steward's look at the links with the nodes that gossip hears.
func (c *Cluster) lookUnlinked(u unlinked, view *View, nodes []gossipNode) {
	list := u.look(nodes, time.Now(), func(n gossipNode) error {
		m, _ := view.Member(n.Node)
		over := n.Boot < m.Boot || n.Boot == m.Boot && m.State == Dead // gossip hears of that later
		switch {
		case over, n.Node == c.me.Node, c.links.Session(n.Node) != 0:
			return nil
		case n.addr == c.cfg.ClusterAdvertise:
			return errSameAddress
		}
		return c.links.WhyDown(link.Peer(n.Peer))
	}, func(n gossipNode, err error) {
		c.log.Warn("no link with a running node; check node.cluster_advertise of both nodes and the firewall between them",
			"peer", n.Node, "address", n.addr, "reason", err)
	})
	c.apart.Store(&list)
}

var errSameAddress = errors.New("it advertises the same cluster address as this node")
