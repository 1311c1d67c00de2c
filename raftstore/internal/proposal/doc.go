// Package proposal decides how the transitions of channels get into the partition log. It performs no I/O, starts no goroutines and reads no
// clock: inputs and the time go in, and attempts, entries, results and the next deadline come out. Its types are not safe for concurrent use.
// The files proposer.go and collector.go of package raftstore run them.
//
// # From a transition to its result
//
//  1. On a partition's owner, the [Proposer] queues the transition under the owner's epoch.
//  2. It turns the queued transitions of each partition into one numbered record. The records that leave together are a batch.
//  3. It sends the batch to the Raft leader, which may be the same node. Each transmission is an [Attempt].
//  4. On the leader, the [Collector] combines the batches of several nodes into one Raft [Entry].
//  5. Every node applies the entry in fsm.State.records, which gives each record an outcome.
//  6. The leader returns the outcomes in an [Answer], and the Proposer turns them into a [Result] for each transition.
//
// # Why a transition is applied exactly once
//
// An attempt can fail at any step, and the owner cannot tell at which one. After a timeout, the batch may be lost, committed, or still on its
// way. The owner must therefore send it again, and the log must recognize the copies. This is the technique of client sessions in Raft, and
// of Kafka's idempotent producer: a record is identified by its partition, epoch and number, and the replicated state has the number of each
// partition's last record. Four invariants make that sufficient.
//
//  1. The log applies a record only if it has the next number, and confirms a lower number without applying it (fsm.State.checkRecord).
//     Otherwise a late copy of "occupied" could follow the channel's "vacated", and occupy a channel that has no subscribers.
//
//  2. A record never changes once it has a number, and it is sent until an answer arrives or its epoch ends. Later transitions wait for the
//     next record. If a retry included them, the log could take it for a copy of the first attempt, and confirm transitions that it has never
//     applied. If the owner gave up instead, it would not know which number comes next.
//
//  3. An owner has one batch in flight, with at most one record per partition. Otherwise record 2 could overtake record 1, through another
//     leader or a retry, and the log would have to reject it or apply a channel's transitions out of order.
//
//  4. An epoch has one Proposer, and the log rejects the records of every epoch but the current one. The epoch is a fencing token: it
//     increases when a partition gets another owner or its owner restarts, and the numbers then start again at 1. Otherwise a former owner
//     could vacate a channel that is in use, or use up a number, so that the new owner's record would be confirmed but not applied.
//     The caller ensures that an epoch has one Proposer: it uses only an epoch that its copy of the log assigns to this run of the node.
//
// Invariants 1 and 4 give "at most once", 2 gives "at least once" while the epoch lasts, and 3 gives the order. If the epoch ends first, the
// result is [EpochOver], and the transition was applied once or not at all. The next owner finds out which by reading the log's set of occupied
// channels.
//
// A simpler design would have no numbers, because the log already ignores a transition to the state that a channel is in. That only handles
// a copy which directly follows its original. In the sequence occupied, vacated, late copy of occupied, each one changes the state. Nor can the
// leader filter copies in its memory, because the retry that matters most goes to its successor.
//
// # When the leader dies with a batch in flight
//
// The Collector's state dies with the leader, and nothing depends on it. The owner still has the batch, and its callers keep waiting. The
// attempt ends when the connection fails, when the owner learns of another leader, or after a timeout. The Proposer retries with exponential
// backoff, and immediately when a new leader is known. That leader receives the same records with the same numbers:
//
//   - If the old leader's entry has survived the election, it precedes the retry in the log. The log applies it, and confirms the retry as a copy.
//   - If the entry was lost, the retry has the next numbers, and the log applies it.
//
// The owner gets the same answer in both cases, and reports [Committed]. If the dead leader was the owner too, its batch and its callers are
// gone. If its entry survives, the log applies it only if it precedes the entry that assigns the partition to a new owner (invariant 4).
// testdata/scripts/leader-dies.txt shows all three cases.
package proposal
