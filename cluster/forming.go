package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"innkeeper/cluster/gossip"
	"innkeeper/cluster/secure"
)

// bootstrapObstacle explains why a node without a cluster cannot form one with the nodes that it has found. It is "" if it can, or if it
// has a cluster to join.
func bootstrapObstacle(expect int, others []gossip.Node) string {
	if len(others) == 0 || slices.ContainsFunc(others, func(n gossip.Node) bool { return n.InCluster() }) {
		return ""
	}
	found := map[string]int{} // by node ID, because gossip may list several boots of a node
	for _, n := range others {
		found[n.Node] = n.Expect
	}
	all, agreeing := len(found)+1, 1
	for _, theirs := range found {
		if theirs == expect {
			agreeing++
		}
	}
	switch {
	case expect == 0:
		return fmt.Sprintf("node.bootstrap_expect is not set, so this node only joins an existing cluster; to create one with the %d nodes that are running, "+
			"set node.bootstrap_expect to %[1]d on each and restart them", all)
	case agreeing >= expect:
		return ""
	case agreeing < all:
		return fmt.Sprintf("node.bootstrap_expect is %d on only %d of the %d nodes that are running; set the same value on each and restart them", expect, agreeing, all)
	}
	return fmt.Sprintf("node.bootstrap_expect is %d, but only %d nodes are running; start the others", expect, all)
}

// obstacle is bootstrapObstacle for this node.
func (b *bootstrapper) obstacle() string {
	if b.self.clusterID() != "" || b.cfg.Log.HasState() {
		return ""
	}
	return bootstrapObstacle(b.cfg.BootstrapExpect, b.directory.Nodes())
}

// warnIfStuck logs an obstacle that persists. Only the reconciler calls it.
func (b *bootstrapper) warnIfStuck() {
	switch reason := b.obstacle(); {
	case reason == "":
		b.warnAt = time.Time{}
	case b.warnAt.IsZero():
		b.warnAt = time.Now().Add(gossip.WarnAfter)
	case time.Now().After(b.warnAt):
		b.warnAt = time.Now().Add(gossip.WarnEvery)
		b.log.Warn("no cluster has been created yet", "reason", reason)
	}
}

// FindCluster returns the ID of a running cluster to which one of the seeds belongs, or "". It does not join that cluster.
func FindCluster(ctx context.Context, network Net, keys *secure.Keys, seeds []string) string {
	nodes, _ := gossip.Fetch(ctx, secureNet{network, keys}, seeds) // seeds that do not answer belong to no running cluster
	for _, n := range nodes {
		if n.ClusterID != "" {
			return n.ClusterID
		}
	}
	return ""
}
