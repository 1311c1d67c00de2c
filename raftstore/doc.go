// Package raftstore implements the partition log: the state that the cluster replicates through Raft and stores on disk. It and its
// subpackages are the only users of hashicorp/raft.
//
// The state consists of the members, the owner of each partition, the occupied channels and their events, each rule's cursor, worker
// groups, and small key-value tables. Package cluster decides which nodes are alive and which partitions they own, package channel
// when a channel is occupied, and the dispatcher where events go. This package decides what must follow from the order of the log: it
// accepts or refuses transitions, numbers events, assigns channels to workers, expires rows and discards old events.
//
// # Parts
//
// store.go opens and stops a [Store]. Callers use its parts: [Channels], [Events], [Tables], [Membership], [Levels], [WorkerLog] and
// [Mirroring]. The Store connects these packages to Raft:
//
//   - internal/fsm is the replicated state machine. Start with its documentation. machine.go connects it.
//   - workers is the part of that state which assigns each occupied channel to a worker.
//   - internal/proposal batches, numbers and retries transitions. proposer.go runs it on the owner, collector.go runs it on the leader,
//     and forward.go is the protocol between them.
//   - internal/disk stores the log and snapshots, stops the node when the disk fails, and repairs damage. disk.go exports what callers
//     need of it, and diskobserver.go connects it.
//   - internal/votes restricts the votes of a node that may have lost data, until it has caught up. It also corrects the
//     requests that the Raft library would mishandle. votes.go connects it, and repairstate.go saves what it and a later repair need.
//   - internal/leadership transfers leadership and replaces a stalled leader. abdicate.go gives up leadership without using the disk.
//   - internal/raftnet carries Raft's requests. Each connection names the node that it is meant for, so a new node at the address of a
//     failed one cannot vote in its place with an empty log.
//
// # Guarantees
//
// A confirmed change is synced to the disks of a quorum. It survives the loss of any minority of the voters, and a restart of all.
// Events have consecutive sequence numbers, alternate between occupied and vacated for each channel, and never change their number or ID.
// Reads return this node's state, which can lag behind the leader's. [Channels.OccupiedPage] is exact as of the requested sequence number.
// Proposals that are made for one partition under different epochs have no defined order.
//
// # Proposals
//
// A partition's owner passes each transition to [Channels.Propose], with its epoch. The Store sends it to the leader until it is committed
// or the epoch ends, and the log applies it at most once, and in order. Package internal/proposal explains why, and what happens when the
// leader dies meanwhile. A transition to the state that a channel is already in is confirmed, but creates no event.
//
// A node that restarts must not propose under its former epoch. Each change of a partition's owner or of its boot therefore begins a new one.
//
// # Tables
//
// Any node can read and write rows by table and key (tables.go). The leader stamps each write with its clock, and rows expire by those
// stamps, so all nodes agree. logclock.go keeps a leader with a wrong clock from expiring rows early. A write with Put.IfAbsent lets
// something happen only once in the whole cluster.
//
// # Retention
//
// Events are kept beyond Config.Retention while a cursor needs them, up to Config.RetentionMax. Beyond that they are compacted into a
// fold (see package fsm). Each app has its own backlog, and the largest is folded first. A fold covers a sixteenth
// of RetentionMax at a time, and takes about 0.5 µs per event. The leader decides what to discard and appends that decision to the log,
// because nodes may be configured differently.
//
// # Concurrency
//
// Only Raft's FSM goroutine writes the state, under machine.mu. On a mirror, [Mirroring.Update] replaces the state instead. Readers hold
// that mutex only to freeze what they read. Shared blocks are copied on write, so a snapshot or a page of a listing costs the writer a few
// copies of 4 KB. A [View] is immutable.
//
// Store.start starts the background loops, and each Raft future in flight has a goroutine. Close and Kill wait for all of them. They wait
// for the futures before they shut Raft down, because some would never complete afterward. They do not wait for Config.OnFatal, which may
// call Close.
//
// Propose, View, Leader, IsLeader, Term, Stats and local reads wait only for briefly held mutexes. Commit, Verify, Transfer and changes of
// servers and cursors wait as long as their context and Config.ApplyTimeout allow. The callbacks of Propose run on the Store's goroutines
// and must not block. The queue of proposals is bounded by what callers have in flight.
//
// # Failures
//
// Without a leader, proposals wait for the next one. When a write fails or hangs, the Store takes the node off the network, reports a
// [FatalError] to Config.OnFatal, and stops. It does the same for an entry that it cannot decode, and for the log of another cluster.
// Package disk describes the exceptions, such as a full disk. [OpenDir] and [Open] refuse a data directory that is damaged or in use, with
// an error that names the file. [DiscardDamaged], [Repair] and [Recover] make a damaged one usable again.
//
// # Backups
//
// [Store.Backup] writes a snapshot with a header and a checksum, on any node and without pausing the log. [Restore] turns it into the data
// directory of a new single-node cluster, which has new node and cluster IDs and no partition owners. Events keep their IDs, because the
// state records which cluster created each of them.
//
// # Design choices
//
// The occupied set uses sorted blocks instead of a hash table. A channel with a name of 25 bytes takes 55 bytes, listings and snapshots
// need no sorting, and a copy on write covers 4 KB instead of a partition. In return, a change takes about 0.5 µs. Raft's pipelining is
// disabled, because it can deadlock in the library.
//
// # Tests
//
// Stores run on a [MemDisk] and an in-memory network, in the simulated time of testing/synctest. cluster_test.go shows how to build, kill
// and restart a cluster, and [MemDisk.OnWrite] makes a disk slow or faulty. Package fsm is tested with random logs, and has a golden file
// for each encoding.
package raftstore
