// Package channel is what a channel does on the node that owns it: it adds up what the gateways hold, decides when the
// channel becomes occupied and vacated, orders its messages, opens and closes. It is not for sockets, links, members
// or the log itself: those are given to it as small interfaces.
//
// # Types, in reading order
//
//   - package frame: what gateways, owners and replicas say to each other.
//   - [State] is one channel, pure: [State.Step] takes an input and a [Moment] and returns [Effect] values.
//   - history (history.go) is what a State keeps of its publishes.
//   - stream (stream.go) numbers a channel's messages by offset, and keeps them beyond the retention.
//   - [Barrier] says when a new owner has heard everybody. Pure as well.
//   - [Host] runs the channels of all partitions of this node: one actor per channel (activation.go), one registry,
//     barrier and set of sessions per partition (partition.go, session.go).
//   - Package replication replicates a partition's history and hands it to the next owner. This package supplies its interfaces:
//     replicationhost.go for the partition, term.go for an ownership term, replicahistory.go and replica.go for the content of a replica.
//   - copies.go is what a State knows of the replicas, and routes.go how its publishes reach them.
//   - storeclaim.go prepares the message store for a new term. move.go has the timers that survive a planned move.
//
// # The life of an occupancy
//
//	          holders come          commit              nobody holds
//	vacant ──────────────▶ occupying ─────▶ occupied ◀──────────────▶ delaying
//	   ▲                                               a return          │ delay over
//	   └───────────────────────── vacating ◀─────────────────────────────┘
//	            commit
//
// Registers are confirmed in occupied, or when nobody holds the channel; so a confirmed attach is in the log. Who comes
// while vacating waits for that commit, then occupied is proposed anew. The obligation to vacate is in the log, the
// delay only here: the next owner finds the obligation and starts its own delay. A channel is held by its subscribers,
// or by any attachment if its settings say so.
//
// # State and goroutines
//
// A State belongs to its activation and is stepped under activation.mu, which exists only so that a List can read
// counts without waking channels. A partition's tables are guarded by partition.mu. Locks are taken in the order
// partition.mu, activation.mu, mailboxes, Host.mu. Under partition.mu the host calls Settings, Lease.Held and
// Hosts.ToHost, which must not block nor call back; nothing else outside the room is called with a lock held.
//
// Goroutines are those of one actor.System: none while nothing happens. Opening a partition and dropping the vectors of
// a dead member run there too, as the partition's own actor, so that neither the caller of SetMembers nor a link's read
// loop does work that grows with the number of channels. Frames for a partition wait while it opens, since opening
// holds its lock (about 1 µs per channel).
//
// # What is promised
//
// To a gateway, per channel: Registered comes after the commit it depends on; a Delivery after a Registered has a
// greater serial; Published comes after the publish's Deliveries were handed over. Every request is answered once, or
// not at all if the link fails, this host closes, or the outcome is unknown (see below). A Registered's counts seed the
// watchers that wait for it: whoever watched before gets the same numbers as Occupancy if they are news to it. A gateway's
// first Occupancy of a session may repeat what a former owner or session told it.
//
// A Delivery names the position before it, so that a gateway notices what a link or a queue has lost; History tells it the
// rest for as long as that is kept. A publish whose id is known is answered as the first one was and is not put on the
// channel again. A channel that only a publish opened is forgotten when its owner changes; its messages are not.
//
// # History and its copies
//
// A channel keeps its publishes for Settings.Retention, and 4 MiB of them at most; ids stay known when messages had to go,
// and those of connections until Settings.Known has passed: a client may come back later than its messages are kept. A copy
// keeps ids likewise, but one that begins later does not get those of messages that are gone.
// The channel keeps its actor for that time but is not open for it. Each publish goes to the replicas first: it is shown, delivered
// and acknowledged when all have it that are in sync, so that nobody has seen what the next owner would not know. What was published
// before a replica began is sent along in parts, within a sliding window; when all of that is there, publishes wait for it as well, and
// the log comes to name it ([Records]).
//
// A new owner reads there which replicas are in sync, and goes on with one of them. Where none is left Registered says Lost to gateways
// that stand before the tenure, and History is not Complete.
//
// What an owner without history cannot know is whether a channel was silent since a serial older than the retention; to a
// client that comes back with one it says that it is not complete.
//
// # Epochs, leases, members
//
// All that leaves a tenure carries its epoch: the log refuses proposals and gateways drop frames of another. Without a
// lease nothing is confirmed, accepted or proposed; what waits is looked at again every 500 ms. Vectors count only for
// committed live boots. What others say is kept (a Snapshot and the registers after it) until they are members.
//
// # Full, gone, closed
//
// A channel's mailbox takes a bounded number of publishes and queries (Busy beyond), registers up to 16 times as many
// (FromGateway then says false and the gateway sends everything again), and always what the channel itself waits for:
// commits, deaths, Snapshots. A session that is not served yet keeps at most 65536 registers behind its Snapshot.
// Release drops all actors and refuses what waited in their mailboxes. Close waits for channels that are busy.
//
// Where stored messages cannot be read, requests wait for 5 s, 256 of them on a channel at most, and are refused (held.go). A publish that is
// retried and was accepted by an owner before is not: it has no answer, since this owner may still lose it.
//
// # Tests
//
// state_test.go tells the rules as tables; state_property_test.go drives a State through random lives against an
// oracle; world_test.go runs random clusters of hosts and gateways over one log under fake time (-world.seeds for
// more). Golden frames are rewritten with -update, which is right only together with a new type byte.
package channel
