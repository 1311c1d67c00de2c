package channel

import (
	"errors"
	"strings"

	"innkeeper/channel/frame"
	"innkeeper/channel/history"
)

// Archive keeps publishes on this node's disk. Its methods may be called from any goroutine. What other nodes have is read there, too; an
// error means that they cannot be reached at the moment, or that the right one is still to be found ([UnlocatedError]): then reading begins
// anew. When this node's own disk fails the node ends, and nothing is called back.
type Archive interface {
	history.Source

	// Write keeps publishes of a channel, in place of those that are there under the same stamps. It never blocks. done is called
	// from another goroutine when they are on disk, in the order of the calls.
	Write(c frame.Position, keep Persist, list []Stored, done func())
	// Sent is up to where rules have sent the messages of a channel to their targets, as far as the disk knows; zero: unknown.
	Sent(c frame.Position) Stamp
	// Since says since when the disk has all that was acknowledged in a partition while this node was in sync; zero: unknown.
	// It is known without reading the disk.
	Since(layout uint64, part uint32) Stamp
	// CompleteSince is Since if reads are known to return everything that was acknowledged after it. It is zero while they may not, because
	// the disk is unverified and a member that it must be compared with is unreachable.
	CompleteSince(layout uint64, part uint32) Stamp
	// SetSince says that the disk gets all that is acknowledged behind a stamp, and that others have what was before, as far as it is kept. done, unless it is nil, is called from another goroutine when that can be read here, be it from those nodes. It is on disk
	// before anything that is written later.
	SetSince(layout uint64, part uint32, since Stamp, from []Holders, done func())
	// Verify says that this node takes over a partition with the messages on its own disk. If an earlier process wrote them, the disk may be
	// stale: the archive then merges the partition from the other nodes, and includes them in reads until it has. It never blocks.
	Verify(layout uint64, part uint32)
	// Flush calls done when everything is on disk that was written before.
	Flush(done func())
	// Refusal says why new publishes of an app cannot be stored now, or is frame.Accepted. It is asked at each step of a channel.
	Refusal(app string) frame.Refusal
	// FullAt reports whether another node's disk is full. It is asked for each replica.
	FullAt(node string) bool
}

// ErrDamaged is wrapped by the error of an Archive that may have lost messages of a channel and has not found another copy.
var ErrDamaged = errors.New("no intact copy is reachable")

// UnlocatedError says that an Archive does not know yet which other node has what is to be read. It comes at once.
type UnlocatedError struct {
	Nodes []string        // that may have it
	Known <-chan struct{} // closed when that is known; nil: it will not be
}

// Error implements error.
func (e *UnlocatedError) Error() string {
	return "they are on the disks of " + strings.Join(e.Nodes, ", ") + ", which cannot be reached"
}

// Holders are nodes each of which has all messages of a partition on disk. That may be one of the layout before: then they are asked for a
// range of channels.
type Holders struct {
	Layout      uint64
	Part        uint32
	First, Last uint64 // hashes of the channels
	Nodes       []string
	// Spares have those messages too, except for recent ones that the asking node has itself. It may be one of them.
	Spares []string `json:",omitempty"`
}
