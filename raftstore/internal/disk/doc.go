// Package disk stores a node's Raft state: the log, the term and vote, and snapshots. It also repairs that state. It does not run Raft
// and does not use the network.
//
// # Sessions
//
// A [Disk] has at most one [Session], whose writes are synced when they return. Start with disk.go, which defines both. They have two
// implementations, and the tests hold them to the same rules:
//
//   - [OpenDir] opens a data directory (dir.go, dirsession.go). Entries go to a write-ahead journal first (dirjournal.go), and from there
//     to a bbolt file. logentry.go defines their encoding, and clear.go overwrites deleted ones.
//   - [Memory] is for simulations, which can delay, fail or tear each write (memdisk.go).
//
// # Failures of a running node
//
// Raft uses a session through a [Guard] (guard.go), which stops the [Node] when a write fails or hangs (watchdog.go). There are two
// exceptions. A write that finds the disk full is retried while the cluster can continue without the node (full.go). A snapshot that
// lacks file descriptors, memory or, if it is a local one, disk space is postponed (shortage.go).
//
// # Damage
//
// dircheck.go, dirverify.go and snapshotcheck.go find damage at the start, and report it as a [CorruptError] or a [TruncatedError] that
// names the file. [DiscardDamaged] replaces damaged state with an empty log if the manifest (manifest.go) shows that the other voters form
// a quorum. It records that under [KeyDiscarded], so that package votes keeps the node from voting until it has caught up.
//
// # Stopped nodes
//
// [Repair], [Recover], [Restore], [ResetUnused] and [ReadTables] lock the directory of a stopped node. Those that change it write the new
// files into a subdirectory first. After a crash, the next start finishes a replacement (repair.go) and refuses a partial restore.
package disk
