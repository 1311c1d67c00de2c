package admin

import (
	"fmt"
	"net/http"
	"strings"

	"innkeeper/transport/control"
)

// Readiness is what decides whether a node may serve clients.
type Readiness struct {
	LeaseHeld  bool   // whether the node may act for the cluster now
	Leader     string // id of the Raft leader; "" when unknown
	Partitions int    // that the node owns
	Open       int    // those of them that have finished their rebuild
	Stopping   bool   // the node is on its way out
	// Unanswered are addresses at which other nodes should be and nobody answers; only where no other node is reached.
	Unanswered []string
	// Refused are nodes that do not let this one into the cluster, with the reason.
	Refused string
	// Unlinked are nodes that run, but have no link with this one, with address and reason.
	Unlinked []string
	// Unreachable are owners of partitions that this node cannot reach, not even through a relay.
	Unreachable []string
	// Gateway says what keeps a gateway node from joining.
	Gateway string
	// Bootstrap says why the nodes have not created a cluster yet.
	Bootstrap string
	// Upgrade says why this node's version cannot run beside the other nodes.
	Upgrade string
	// Awaited are nodes that have a vote and do not answer while no leader is known, as "id (address)". Sole says that it is the
	// only node with a vote.
	Awaited []string
	Sole    bool
	// Unsettled says what the cluster still does to take this new node in: until then no other node may be replaced.
	Unsettled string
	// Disk says why the node has handed over its work because of its disk.
	Disk string
	// Suspended says that it has also left the cluster.
	Suspended bool
	// Impaired says why the node has handed over its partitions for another reason than its disk.
	Impaired string
	// Ordered has GET /readyz answer 200 all the same: the node waits for others that are started when it is ready.
	Ordered bool
	// Handover also has GET /readyz answer 200: the node was ready, and only waits for partitions or for the leadership to move.
	Handover bool
}

// Reasons says what is missing; empty when the node is ready.
func (r Readiness) Reasons() []string {
	reasons := []string{}
	if r.Stopping {
		reasons = append(reasons, "the node is stopping")
	}
	if r.Disk != "" {
		reasons = append(reasons, r.Disk)
	}
	if r.Impaired != "" {
		reasons = append(reasons, r.Impaired)
	}
	if r.Suspended {
		return reasons // the node gave up its lease, so the reasons below would mislead
	}
	if r.Upgrade != "" {
		return append(reasons, r.Upgrade) // the other nodes are running, so the reasons below would mislead
	}
	if r.Bootstrap != "" {
		return append(reasons, "no cluster has been created yet: "+r.Bootstrap)
	}
	if !r.LeaseHeld {
		reasons = append(reasons, "cannot reach a quorum")
	}
	if !r.LeaseHeld && r.Gateway != "" {
		reasons = append(reasons, "this gateway node cannot join yet: "+r.Gateway)
	}
	if !r.LeaseHeld && len(r.Unanswered) > 0 {
		reasons = append(reasons, "no member and no address in node.join is reachable: "+strings.Join(r.Unanswered, ", "))
	}
	if !r.LeaseHeld && r.Refused != "" {
		reasons = append(reasons, "other nodes reject this node's connections: "+r.Refused)
	}
	if !r.LeaseHeld && len(r.Unlinked) > 0 {
		reasons = append(reasons, "no link with running nodes: "+strings.Join(r.Unlinked, ", "))
	}
	switch {
	case r.Leader != "":
	case len(r.Awaited) == 0:
		reasons = append(reasons, "no leader is known")
	case r.Sole:
		reasons = append(reasons, fmt.Sprintf("no leader is known: start node %s, which stopped last and is the only voter", r.Awaited[0]))
	default:
		reasons = append(reasons, "no leader is known, and these voters are unreachable: "+strings.Join(r.Awaited, ", "))
	}
	if r.LeaseHeld && len(r.Unreachable) > 0 {
		reasons = append(reasons, "cannot reach nodes that own channels; check the network to "+strings.Join(r.Unreachable, ", "))
	}
	if r.Open < r.Partitions {
		reasons = append(reasons, fmt.Sprintf("%d of the node's %d partitions are still being rebuilt",
			r.Partitions-r.Open, r.Partitions))
	}
	if r.LeaseHeld && r.Leader != "" && r.Unsettled != "" {
		reasons = append(reasons, "it is not yet safe to stop another node: "+r.Unsettled)
	}
	return reasons
}

// Ready says whether nothing is missing.
func (r Readiness) Ready() bool { return len(r.Reasons()) == 0 }

func (h *handler) readyz(w http.ResponseWriter, _ *http.Request) {
	r := h.Ready()
	reasons := r.Reasons()
	ready, status := len(reasons) == 0 || r.Ordered || r.Handover, http.StatusOK
	if !ready {
		status = http.StatusServiceUnavailable
	}
	control.Reply(w, status, map[string]any{"ready": ready, "reasons": reasons})
}
