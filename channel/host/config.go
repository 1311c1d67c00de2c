package host

import (
	"context"
	"log/slog"
	"time"

	"innkeeper/actor/turn"
	"innkeeper/channel"
	"innkeeper/channel/event"
	"innkeeper/channel/frame"
	"innkeeper/cluster/clock"
	"innkeeper/cluster/ring"
)

// Held is an obligation in the log: a channel that is occupied until its vacated is committed, or open until its closed is.
type Held struct {
	App, Name string
	Seq       uint64 // of the occupied or opened event
	SinceMs   int64
}

// Log is the partition log as an owner uses it.
type Log interface {
	// Occupied yields the channels of a partition that are occupied, until yield returns false. It is called after
	// Acquire and before the first Propose under the new epoch; nothing else changes the set in that time.
	Occupied(part uint32, yield func(Held) bool)
	// Opened does the same for the channels that are open.
	Opened(part uint32, yield func(Held) bool)
	// Propose requests a transition, and must not block. done is called exactly once, from any goroutine, but not before Propose returns: with
	// nil if the transition is committed, or with an error if the epoch is over. A channel has at most one outstanding proposal for its
	// occupancy and one for its lifecycle, and any number for members and regions. The log applies a partition's proposals in order.
	Propose(part uint32, epoch uint64, t event.Transition, done func(error))
}

// Gateways carries frames to gateways.
type Gateways interface {
	// ToGateway sends a frame, in order per gateway, and never blocks. It returns false if the link is down or full; the gateway then sends a
	// new Snapshot. Frames are shared and must not be modified.
	ToGateway(to frame.GatewayID, part uint32, epoch uint64, m frame.ToGateway) bool
}

// Lease reports whether this node may act as an owner. Held is called once per batch of a channel, from many goroutines.
type Lease interface{ Held() bool }

// Wakes starts jobs for questions. Its methods must not block.
type Wakes interface {
	// SleepingGroups is that of channel.Jobs, for the owner of an epoch.
	SleepingGroups(app, name string, epoch uint64, p *frame.Publish) []string
	// PastDeadline, HasGroup, MayRead and CancelledGroups are those of channel.Jobs.
	PastDeadline(app, name string, p *frame.Publish) bool
	HasGroup(app, name string) bool
	MayRead(app, name string, p *frame.Publish) bool
	CancelledGroups(app, name string, p *frame.Publish) []string
	// EndBackoff performs channel.EndBackoff.
	EndBackoff(app, group, name string)
	// Wake performs channel.RequestJob.
	Wake(app, group, name string)
}

// Config has the dependencies and settings of a Host.
type Config struct {
	Log      Log
	Gateways Gateways
	// Expedite is called when a subscriber waits for a Vacate, which the Log may be delaying. It must not block. Optional.
	Expedite func()
	// Congested reports whether frames for a node are queueing up. The transfer of histories to that node then slows down, and
	// publishes wait for its new replicas. Optional.
	Congested func(node string) bool
	// Unlinked reports whether there is no session with a node. A live node without one is not given up as the last replica. Optional.
	Unlinked func(node string) bool
	// Multicaster sends deliveries in place of Gateways. Optional.
	Multicaster Multicaster
	// Members yields the channel members that the log has for a partition. It is called when Log.Occupied is. Optional.
	Members func(part uint32, yield func(app, name, user string) bool)
	// Regions does the same for the regions in which channels are active. Optional.
	Regions func(part uint32, yield func(app, name, region string) bool)
	// Hosts, Records, Self and Replicas configure replication. Without Hosts, a history ends with its owner's term. Hosts and Records are
	// called with the host's locks held and must not call back.
	Hosts    Hosts
	Records  Records
	Self     frame.GatewayID
	Replicas int // number of in-sync replicas of each partition, besides the owner
	// MinReplicas is how many of them a publish needs. With fewer, it waits for a new replica, or is refused if there can be none.
	MinReplicas int
	// Archive stores the messages of persisted channels. Optional.
	Archive channel.Archive
	// Backlog describes the same disk. Without it, a new owner finds undelivered publishes only when their channel is used.
	Backlog channel.Backlog
	Lease   Lease
	Clock   *clock.Clock // source of serials and timestamps; nil: the local clock
	// CheckFence is Fences.CheckFence for the owner of an epoch. If it is nil, all publishes with a fencing token are refused.
	CheckFence func(app, name string, epoch, token uint64) frame.Refusal
	// WritesAsClient is Fences.WritesAsClient. If it is nil, no job does.
	WritesAsClient func(name string, token uint64) bool
	// Wakes is optional.
	Wakes Wakes
	// RuleNotifier is notified of changes in the channels that rules watch. Optional.
	RuleNotifier RuleNotifier
	// Settings returns a channel's settings. It is called when the channel's actor is created, and must not block.
	Settings func(app, name string) channel.Settings
	// AwaitSettings returns when Settings and RuleNotifier reflect what this node's copy of the partition log had at the call. It must fail
	// once the node is stopping. Optional.
	AwaitSettings func(context.Context) error
	Partitions    int
	// Admission limits the number of open channels. Optional.
	Admission Admission
	// Budget decides what there is memory for; nil admits everything.
	Budget Budget
	// RestartGraceUntil returns until when clients may still return after an outage of the whole cluster, or the zero time. Channels that were
	// occupied before are not vacated earlier. It must know of an outage before the lease is held again. It is called once per batch of a
	// channel, from many goroutines. Optional.
	RestartGraceUntil func() time.Time
	RestartGrace      time.Duration // how long before that time the outage has ended
	Series            string        // ends every serial; unique per boot
	Mailbox           int           // publishes and queries that may wait per channel; 0 is 512
	Workers           int           // goroutines for all channels together; 0 is GOMAXPROCS
	// OpenChanged is called after Host.OpenOfApp has changed, with locks held. Optional.
	OpenChanged func(app string)
	// CountPublished receives the usage of each publish that has a frame.Counter, once in the cluster. It must not block. Optional.
	CountPublished func(app string, u frame.Usage)
	// Floor is the lowest stamp of new channels and terms, whatever the clock says. Optional.
	Floor channel.Stamp
	// Displaced follows the stamps that earlier processes assigned while those were ahead of the clock. It is at most Floor. Optional.
	Displaced channel.Stamp
	// Displacement is the cluster's record of such stamps. Optional.
	Displacement Displacement
	// CheckTime receives the time of publishes before they are stored, with locks held. It may block only if the clock has gone back. Optional.
	CheckTime func(nowMs int64)
	// Reserve receives the greatest stamp about once per second while that grows, for the Floor of the next start. It must not block. Optional.
	Reserve func(channel.Stamp)
	// Incarnation returns the label of an app's publishes. Forget must be called with the purge that changes it. Optional.
	Incarnation func(app string) int
	// Turns in which FromGateway and FromHost are called. Optional.
	Turns  *turn.Turns
	Logger *slog.Logger
}

// position returns the channel's place in the order of listings.
func (h *Held) position() frame.Position {
	return frame.Position{Hash: ring.Hash(h.App, h.Name), App: h.App, Name: h.Name}
}

// Admission grants permits to open channels, for apps with a limit on them. Its methods must not block.
type Admission interface {
	// Limited reports whether an app's channels need a permit. It is called once per batch of a channel.
	Limited(app string) bool
	// Ask requests a permit for one channel. done is called exactly once, from any goroutine, possibly before Ask returns. The receiver of a
	// permit calls Settle once, with a function that counts the channel as open, or with nil if it will not open. Settle runs that function so
	// that the channel is counted exactly once, as either permitted or open.
	Ask(app string, done func(frame.Refusal))
	Settle(app string, open func())
}
