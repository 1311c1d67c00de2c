package channel

import (
	"log/slog"
	"time"

	"innkeeper/actor/turn"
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
	// Opened does the same with the channels that are open by an Open.
	Opened(part uint32, yield func(Held) bool)
	// Propose asks for a transition. It must not block. done is called exactly once, from any goroutine, never before
	// Propose returns: with nil when the transition is committed (or was already so), with an error when this epoch
	// is over. At most one proposal per channel and
	// kind of state (occupied, open) is outstanding, and any number for members and regions; those of a partition are taken in order.
	Propose(part uint32, epoch uint64, t event.Transition, done func(error))
}

// Gateways carries frames to gateways.
type Gateways interface {
	// ToGateway sends one frame, in order per gateway. It never blocks. False: the link is down or full; the gateway
	// will send a new Snapshot. Messages are shared: nobody writes to them.
	ToGateway(to frame.GatewayID, part uint32, epoch uint64, m frame.ToGateway) bool
}

// Lease says whether this node may act as an owner now. It is asked once per batch of a channel, from many goroutines.
type Lease interface{ Held() bool }

// HostConfig is what a Host is made of.
type HostConfig struct {
	Log      Log
	Gateways Gateways
	// Expedite is called when a subscriber waits for a Vacate, which the Log may be delaying. It must not block. Optional.
	Expedite func()
	// Congested reports whether frames for a node are queueing up, which slows the transfer of histories to it. Optional.
	Congested func(node string) bool
	// Multicaster sends deliveries in place of Gateways. Optional.
	Multicaster Multicaster
	// Members yields the channel members that the log has for a partition. It is called when Log.Occupied is. Optional.
	Members func(part uint32, yield func(app, name, user string) bool)
	// Regions does the same for the regions in which channels are active. Optional.
	Regions func(part uint32, yield func(app, name, region string) bool)
	// Hosts, Records, Self and Replicas are for copies of what is published; without Hosts none are kept and an owner's history
	// ends with its tenure. Both are called with the host's locks held and must not call back.
	Hosts    Hosts
	Records  Records
	Self     frame.GatewayID
	Replicas int // in-sync replicas of each partition that are kept beside the owner's
	// MinReplicas is how many of them a publish needs. With fewer, it waits for a new replica, or is refused if there can be none.
	MinReplicas int
	// Archive has the channels whose settings say Persist; nil: none are kept on disk.
	Archive Archive
	// Level returns the cluster's feature level. Below level 3, offsets and epochs are not written to disk. nil: the newest level.
	Level func() int
	Lease Lease
	Clock *clock.Clock // source of serials and timestamps; nil: the local clock
	// CheckFence is Fences.CheckFence for the owner of an epoch. If it is nil, all publishes with a fencing token are refused.
	CheckFence func(app, name string, epoch, token uint64) frame.Refusal
	// Tap is told of news on channels whose settings want it; nil: nobody is.
	Tap Tap
	// Settings gives a channel's settings. It is asked when the channel's actor is made and must not block.
	Settings   func(app, name string) Settings
	Partitions int
	// Admission says whether channels may open; nil: all may.
	Admission Admission
	// Budget decides what there is memory for; nil admits everything.
	Budget Budget
	// RestartGraceUntil is until when clients may still come back after a stop or another outage of the whole cluster; zero or nil:
	// there was none. Channels that were occupied before are not vacated earlier. After an outage it must be known before the lease
	// is held again. It is asked once per batch of a channel, from many goroutines.
	RestartGraceUntil func() time.Time
	Series            string // ends every serial; unique per boot
	Mailbox           int    // publishes and queries that may wait per channel; 0 is 512
	Workers           int    // goroutines for all channels together; 0 is GOMAXPROCS
	// Turns in which FromGateway and FromHost are called. Optional.
	Turns  *turn.Turns
	Logger *slog.Logger
}

// position is the channel's place in the order of enumeration.
func (h *Held) position() frame.Position {
	return frame.Position{Hash: ring.Hash(h.App, h.Name), App: h.App, Name: h.Name}
}

// Admission gives leave to open channels, where an app may not have as many as it likes. Its methods do not block.
type Admission interface {
	// Limited says whether channels of an app need leave. It is asked once per batch of a channel that is closed.
	Limited(app string) bool
	// Ask asks for one channel. done is called exactly once, from any goroutine, perhaps before Ask returns. Who was
	// Accepted calls Settle once, with what makes the channel count as open, or nil if it will not be opened. Settle runs
	// it, in a way that whoever counts what is open and what has leave to be sees the channel once.
	Ask(app string, done func(frame.Refusal))
	Settle(app string, open func())
}
