// Package cluster manages membership, leases and the placement of partitions, and tells its [Observer] what this node must serve. It
// knows nothing about channels or about how the [Log] stores what it commits. Package link carries the traffic between nodes, and
// package gossip discovers them.
//
// # Components
//
// [New] builds the components of one boot. They share an env, and each constructor takes the other components that it needs.
//
//	localMember       this boot's lease and membership (localmember.go)
//	renewer           renews the lease with the leader, and gives it up (renew.go, leave.go)
//	reconciler        keeps links to the nodes that the view and gossip name (reconciler.go)
//	notifyObserver    turns changes of the view, the links and the lease into calls of the Observer (observe.go)
//	twinDetector      finds a second process with this node's ID (twin.go)
//	nodeRole          coreNode or gatewayNode; everything in which the two differ (role.go)
//
// Only a coreNode has a bootstrapper and a coordinator. The coordinator makes the leader's decisions on a single event loop:
//
//	coordinator       terms, lease grants and commits (coordinator.go, grants.go, decide.go)
//	livenessTracker   which members are dead, and which boots may join (liveness.go)
//	selfCheck         whether the leader itself is unreachable (selfcheck.go)
//	mover             planned moves of partitions (mover.go)
//	raftConfigurator  Raft servers, votes and the leader's region (servers.go, regions.go)
//	pruner            removal of former members (forget.go)
//
// The rules themselves are pure functions with table tests: evidence.go, lease.go, plan.go, moves.go, votes.go and cold.go.
//
// # Membership
//
// Gossip provides only addresses. A new boot asks the leader for a lease. The leader adds it to the Raft group, commits it as alive when
// it has caught up, and then grants the lease. A member renews every second, and measures the lease on its boottime clock from before the
// request. The leader answers only after a leadership check that began after the request arrived. A new leader answers no request and
// declares no death until its view is complete. When a leader declares a boot dead, one of these is true:
//
//   - The boot has given up its lease and asked to leave.
//   - Another boot of the same node has answered a challenge, which a delayed message from a dead process cannot do.
//   - The leader and a majority of the other members have lost their links with it, and its address has refused connections for 300 ms.
//     A firewall that rejects packets looks the same. A member that is refused by as many nodes therefore gives up its lease within
//     250 ms of noticing, unless the leader renews it. Config.TrustRefused turns this evidence off.
//   - Its lease has expired, with a margin, counted from its latest request and from the start of the leader's term.
//
// An expired lease is not enough in two cases. A leader that receives nothing from a quorum of the voters gives up leadership instead. And a
// member that is still running is spared for two minutes if it may have the only copy of a partition's messages (lastcopy.go).
//
// A death and the new owners of that member's partitions are one commit. LeaseHeld is true only while no leader can have declared this
// boot dead.
//
// # Concurrency
//
// The reconciler, the renewer, the observer's notifier and the coordinator each have one goroutine, which owns their state. Commits,
// leadership checks and renewals run on short-lived goroutines, and Stop waits for all of them. The observer sees the committed state,
// but not every step that led to it.
//
// # Tests
//
// The tests run whole clusters in testing/synctest bubbles, on an in-memory network and a fake log.
package cluster
