package cluster

import (
	"slices"
	"time"

	"innkeeper/actor/std/tick"
	"innkeeper/cluster/gossip"
)

// reconciler follows the view and the directory. It keeps links to the nodes that they name, and wakes the other loops.
type reconciler struct {
	*env
	self    *localMember
	role    nodeRole
	twins   *twinDetector
	outages *linkOutages
	renew   *renewer
}

func (r *reconciler) run() {
	ticker := tick.Every(time.Second)
	ticks := ticker.Next()
	for {
		view, nodes := r.cfg.Log.View(), r.role.Nodes()
		r.self.apply(view)
		r.links.CloseOlder(view.Level)
		want := addresses(r.server(), view, r.cfg.Log.Servers(), nodes)
		for node := range want {
			if !r.role.linksWith(node) {
				delete(want, node)
			}
		}
		r.links.Reconcile(want)
		r.outages.update(view, nodes)
		r.twins.probe()
		r.role.reconcile(view, nodes)
		r.stateChanged()
		select {
		case <-r.ctx.Done():
			return
		case <-r.wake.reconciler:
		case <-r.cfg.Log.Changed():
		case <-r.cfg.Log.LeaderChanged():
			r.renew.leaderChanged.Raise()
		case <-ticks:
			ticks = ticker.Next()
		}
	}
}

// addresses lists the known addresses of each other node, the most likely first. It includes Raft servers that the view lacks, because
// the view shows only the last snapshot until there is a leader. This node's own address is never another's.
func addresses(me Server, view *View, servers []Server, nodes []gossip.Node) map[string][]string {
	want := map[string][]string{}
	add := func(node, addr string) {
		if node != me.ID && addr != me.Addr && addr != "" && !slices.Contains(want[node], addr) {
			want[node] = append(want[node], addr)
		}
	}
	for _, n := range slices.Backward(nodes) { // later boots first
		add(n.Node, n.Addr)
		add(n.Node, n.AddrByIP())
	}
	for _, m := range view.Members {
		if m.State != Dead {
			add(m.Node, m.Cluster)
		}
	}
	for _, s := range servers {
		if _, known := view.Member(s.ID); !known {
			add(s.ID, s.Addr)
		}
	}
	return want
}
