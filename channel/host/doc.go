// Package host runs the channels of the partitions that a node owns, and keeps replicas for other owners. It adds actors, locks, clocks
// and I/O to the state machine in package channel. Links, the partition log and the disk are passed in as small interfaces ([Config]).
//
// # Files, in reading order
//
//   - host.go routes frames to partitions, and layout.go changes the number of partitions.
//   - partition.go takes a partition over and serves it. session.go holds the gateways' registrations until then.
//   - activation.go is the actor of one channel: it steps the state and performs the effects. registry.go finds it by name.
//   - term.go, routes.go, replica*.go and replicationhost.go implement the interfaces of package replication.
//   - disk.go and held.go read and write persisted channels. storeclaim.go prepares the disk for a new term.
//   - rulenotifier.go notifies message and occupancy rules. meter.go, accounting.go and stats.go count channels and memory.
//
// # Locks and goroutines
//
// A channel.State belongs to its activation and is stepped under activation.mu, so that listings and replication can read it without waking
// the actor. Locks are taken in the order Host.cutting, partition.mu, activation.mu, mailboxes, Host.mu. [Config] says which of its
// functions are called with a lock held.
//
// The goroutines are those of one actor.System, so an idle host has none. Each partition is an actor too, for the work that grows with the
// number of channels. Frames for a partition wait while it opens, which takes about 1 µs per channel.
//
// # Epochs and leases
//
// Every frame and proposal of a term carries its epoch, a fencing token: the log and the gateways reject those of an earlier one. Without a
// lease, nothing is confirmed, accepted or proposed. Registrations count only for committed, live boots of gateways; those of other boots
// wait in their sessions.
//
// # Limits
//
// A mailbox takes Config.Mailbox publishes and queries, and refuses more as busy. It takes 16 times as many registrations; beyond that,
// [Host.FromGateway] makes the gateway start a new session. It always takes commits, deaths and full syncs. A session that is not served
// yet holds up to 65,536 registrations.
//
// While stored messages cannot be read, up to 256 requests per channel wait for 5 s and are then refused. A retry that an earlier owner has
// accepted gets no answer instead, because its outcome is unknown.
//
// # Tests
//
// world_test.go and continuity_world_test.go run random clusters of hosts and gateways on fake time. Use -world.seeds for more runs.
package host
