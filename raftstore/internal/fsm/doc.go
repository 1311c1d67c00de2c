// Package fsm is the replicated state machine of the partition log. A [State] is a pure function of the commands applied to it, so all
// nodes compute the same state and write identical snapshots. The package imports no clock, no I/O and nothing of Raft; a command carries
// the time if it needs one. Package raftstore replicates the commands and does the locking.
//
// # Commands
//
// The Encode functions build commands, [CheckCommand] validates them before they enter the log, and [State.Apply] applies them. A new
// command needs a number in command.go, a feature level in level.go and a golden file in testdata/commands.
//
// # Parts of the state
//
//   - The placement has the members, and each partition's owner and epoch (placement.go, repartition.go).
//   - [Sets] has the occupied channels, open channels, channel members and active regions (sets.go, partition.go, setindex.go).
//   - [EventLog] has the events and the cursors of their readers (eventlog.go, sharedlog.go, cursors.go). Timelines give events their IDs (timeline.go).
//   - [Tables] has rows of bytes by table and key (tables.go).
//   - Package workers has the worker groups, which change in the same entry as the occupied set.
//
// # From a proposal to an event
//
// A partition's owner sends its transitions in numbered records ([RecordBody]). State.checkRecord accepts only the next number of the
// current epoch. The epoch is thus a fencing token, and a retry is confirmed without being applied twice. State.transition changes the set
// and appends the event. It drops a transition that would repeat the current state, so the events of a channel always alternate.
//
// # Retention
//
// Limits may differ between nodes, so Apply never evaluates them. The leader calls [EventLog.PlanTrim] and commits the resulting command.
// Events that a cursor still needs are compacted into a fold (fold.go). They first move to their app's backlog
// (backlog.go), and the largest backlogs are folded first (retention.go).
//
// # Concurrent reads
//
// The caller must serialize all calls on a State and its parts, including reads. Reads that can take long return an immutable view
// instead, such as [Snapshot], [AppEvents], [OccupiedListing], [PartitionView] and [TableView]. A view is cheap to take, because the state
// is copied on write, and it can be used without the lock.
//
// # Other sources of a state
//
// [Load] reads a snapshot. [State.StartNewCluster] adapts a state for a restore or a recovery. A gateway node applies no commands, and
// keeps an [Image] of the placement and the tables instead.
//
// # Adding a command
//
// Data that fits in a row of an existing table needs no new command. Protect a value that may only grow (decision 0102).
//
//  1. Take the next free number in raftstore/internal/fsm/command.go. Never reuse a number, and keep every released layout readable.
//  2. Write the golden file with go test ./raftstore/internal/fsm -run Golden -update.
//  3. Assign the current feature level in sinceLevel in level.go beside it. The command is rejected until all members support it, so keep
//     the old behavior until then (decision 0020). scripts/chaos upgrade tests both paths.
package fsm
