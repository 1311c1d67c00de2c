// Package limits decides how much an app or an account may use: what it has open, what it does per second, and how large a message may be.
// Reaching a soft threshold produces an event, and reaching a hard one refuses the request. Package quota connects these decisions to
// the partition log and to the other nodes.
//
// # Reading order
//
//   - set.go, plan.go: a [Set] has the limits of one [Scope], which is an app or an account. An [Entry] combines it with a plan.
//   - limiter.go: a [Limiter] checks the publishes and requests of one app on one node. Without limits, that costs one atomic load.
//   - limiters.go: [Limiters] holds them, and applies changed limits to the apps of a scope.
//   - quotas.go: [Quotas] admits connections and channels on one node, within the quota that the leader has granted.
//   - report.go: the [Report] that a node sends to the leader, and its [Answer].
//   - allocator.go: on the leader, the allocator grants quota. The sum of its grants never exceeds the limit.
//   - rates.go, leader.go: the [Leader] divides each rate among the nodes by their demand.
//   - tally.go, level.go, monthly.go: when a limit counts as approaching or exceeded.
//
// Only Limiters and Quotas have locks, and nothing here starts a goroutine or performs I/O.
//
// # The first connection of an app
//
//  1. The gateway calls [Quotas.Acquire]. The node has no quota for the app's account, so the request waits, and the enforcer is woken.
//  2. [Quotas.Begin] builds a partial Report with that account alone: nothing is used, and one request waits.
//  3. [Leader.Handle] adds up the quota of all nodes. A node that has reported nothing for the account holds none, provided that it knows the
//     account's limits. The [Grant] covers the request, and some spare quota if the limit is far away.
//  4. [Quotas.End] admits the request, and the gateway counts the connection in [Quotas.Commit]. Further connections use the spare quota.
//  5. Twice per second, the node recounts and reports the scopes whose usage has changed. When the account nears its limit, the
//     leader recalls the spare quota. After a minute without use, the node releases the scope.
//
// The cost of a request depends only on its own app and account. The periodic cost depends only on the scopes that are in use.
//
// # Accuracy
//
// Connections and channels never exceed their limit while no member dies. When one dies, they can exceed it by what that member has opened
// since its last report, at most a second earlier, and by the attachments that were waiting while their channel changed its owner. What
// was open when a limit was lowered stays open.
//
// After a pause, a node may use one second's worth of a rate in a burst, and then its share. In any time t, the cluster therefore admits at
// most rate × (t + nodes), and rate × t in the long run.
//
// Workers can use one further second of a rate in advance, and package jobs admits a bounded number of their streams without quota.
package limits
