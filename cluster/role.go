package cluster

import (
	"context"
	"time"

	"innkeeper/cluster/gossip"
)

// nodeRole is everything in which a core node and a gateway node differ. New chooses coreNode or gatewayNode.
type nodeRole interface {
	directory
	leasePolicy

	// start begins the role's background work. stop is called even if start was not, after env.ctx has ended.
	start() error
	stop(graceful bool)
	// reconcile is the role's part of each round of the reconciler.
	reconcile(view *View, nodes []gossip.Node)

	// linksWith reports whether this node has a link of its own with another. request also reaches the others.
	linksWith(node string) bool
	request(ctx context.Context, node string, kind byte, payload []byte) ([]byte, error)

	upstream() string     // see Cluster.Upstream
	joinObstacle() string // see Cluster.JoinObstacle
	leaseAges() map[Peer]time.Duration
}

// directory lists the core nodes that this node has discovered.
type directory interface {
	Nodes() []gossip.Node
	Unanswered() []string
	ForeignSeeds() []string
	Stats() gossip.Stats
}

// leasePolicy is the role's part in renewing the lease.
type leasePolicy interface {
	// gossipAddr is the gossip address to commit for this node, or "".
	gossipAddr() string
	// mayRenew reports whether a renewal that is based on a view may be sent.
	mayRenew(view *View) bool
	// confirmGrant must succeed before a grant counts. request reaches the leader that made it.
	confirmGrant(ctx context.Context, grant answer, request requestFunc) error
	// witnesses lists this boot and the members whose refused connections can have it declared dead.
	witnesses(view *View) []Peer
	// followsRaft reports whether Raft itself keeps Log.Leader up to date on this node.
	followsRaft() bool
}

// requestFunc sends a request to one particular node.
type requestFunc func(ctx context.Context, kind byte, payload []byte) ([]byte, error)
