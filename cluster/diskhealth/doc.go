// Package diskhealth takes a node out of service while its disk is hung, slow or full, and returns it when the disk recovers.
//
// A [Tracker] times the synced writes of the Raft log and of the message store. A [Monitor] samples the tracker, classifies the disk
// (detector.go), has the other nodes test their disks (peers.go) and acts on the decision of a pure state machine (policy.go).
//
// Every decision is relative. A node gives up its work only if a majority of the voters completes a test write while its own write
// is still pending. A single node, a stall of shared storage and a machine that is short of CPU therefore never cause a handover.
//
// A hung or slow node cannot apply the partition log, so it leaves the cluster until its disk recovers. A node that is only low on
// space remains a member and keeps its clients, but is cordoned: it owns and replicates no partitions.
//
// A node can ask for the same cordon because of an [Impairment] that has nothing to do with its disk. One mechanism serves both, so that
// the cordoned nodes together remain a minority. Only a node that cannot hold its share at all is exempt from that rule.
package diskhealth
