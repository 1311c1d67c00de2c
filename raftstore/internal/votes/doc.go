// Package votes keeps a node whose disk has lost data from helping to elect a leader that lacks committed entries.
//
// Raft assumes that a node never forgets an entry or a vote. A disk that was restored from a copy, or whose damaged state was discarded,
// breaks that assumption. After each start, a node therefore restricts its votes until it has caught up with a leader.
//
//   - policy.go decides whether the node may support a candidate. It does no I/O; read it first.
//   - A [Survey] collects the [Report] of each other server, which the policy needs.
//   - A [Witness] remembers what each server has stored, which is the evidence that proves a node stale.
//   - A [Guard] holds the policy of a running node, and a [Transport] applies it to Raft's incoming and outgoing requests.
//
// The Transport is also where safety.go and resend.go correct faults of the Raft library.
package votes
