package cluster

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"innkeeper/cluster/gossip"
)

// unlinkedFor is how long there may be no link with a node that gossip hears before that is reported. A node that has crashed is declared
// dead sooner.
const unlinkedFor = 10 * time.Second

// unlinked are the nodes that run, as gossip says, and have no link with this one.
type unlinked map[string]*outage

type outage struct {
	since time.Time
	told  bool
}

// look reports each node once that this one has had no link with for long, and lists them all. why is the reason, nil for a node that has
// a link, or whose refusal was logged.
func (u unlinked) look(nodes []gossip.Node, now time.Time, why func(gossip.Node) error, report func(gossip.Node, error)) (list []string) {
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
		list = append(list, fmt.Sprintf("%s at %s (%v)", n.Node, n.Addr, err))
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

// linkOutages reports the nodes with which this node has had no link for long. The reconciler updates it.
type linkOutages struct {
	*env
	running unlinked
	owners  unreachableOwners
	latest  atomic.Pointer[outageReport]
}

type outageReport struct{ unlinked, unreachableOwners []string }

func newLinkOutages(e *env) *linkOutages {
	o := &linkOutages{env: e, running: unlinked{}, owners: unreachableOwners{}}
	o.latest.Store(&outageReport{})
	return o
}

func (o *linkOutages) update(view *View, nodes []gossip.Node) {
	linked := func(node string) bool { return o.links.Session(node) != 0 }
	running := o.running.look(nodes, time.Now(), func(n gossip.Node) error {
		m, _ := view.Member(n.Node)
		ended := n.Boot < m.Boot || n.Boot == m.Boot && m.State == Dead // gossip learns of that later
		switch {
		case ended, linked(n.Node):
			return nil
		case n.Addr == o.cfg.ClusterAdvertise:
			return errSameAddress
		}
		return o.links.WhyDown(n.Peer)
	}, func(n gossip.Node, err error) {
		o.log.Warn("no link with a running node; check node.cluster_advertise of both nodes and the firewall between them",
			"peer", n.Node, "address", n.Addr, "reason", err)
	})
	o.latest.Store(&outageReport{running, o.owners.update(view, linked, time.Now())})
}

// Unlinked lists the nodes that gossip reports as running but with which this node has had no link for a while, with the reason.
func (c *Cluster) Unlinked() []string { return c.outages.latest.Load().unlinked }

var errSameAddress = errors.New("it advertises the same cluster address as this node")
