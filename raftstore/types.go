package raftstore

import (
	"context"

	"innkeeper/channel/event"
	"innkeeper/cluster/ring"
)

// MemberState says what the cluster agreed on about a member.
type MemberState uint8

// The states of a member.
const (
	Alive   MemberState = iota + 1
	Leaving             // still serves, gets no new partitions
	Dead                // this boot is over
)

func (s MemberState) String() string {
	switch s {
	case Alive:
		return "alive"
	case Leaving:
		return "leaving"
	case Dead:
		return "dead"
	}
	return "unknown"
}

// Member is a node as the cluster agreed on it.
type Member struct {
	Node, Boot                     string // ids of the node and of its start
	State                          MemberState
	Cluster, Gossip, Client, Admin string // addresses, host:port
}

// View is what the log says about members and placement. It is immutable and shared: never write to it.
type View struct {
	Index     uint64     // raft index this view is true for
	ClusterID string     // "" before the first leader committed it
	Members   []Member   // sorted by node id
	Table     ring.Table // Version is the version of members and table together
	ColdMs    int64      // unix ms of the last start of the whole cluster, 0 if none was noted
	LastSeq   uint64     // seq of the newest event

	Level        Level  // in force
	LevelRelease string // of the node that raised it; "" while nobody has
}

// SlotChange places one partition. Its epoch goes up when Owner differs from the present owner or Bump is set (the
// owner has a new boot).
type SlotChange struct {
	Part            uint32
	Owner, Follower string // node ids
	Bump            bool
}

// MembershipChange is one atomic change of members and table.
type MembershipChange struct {
	IfVersion uint64       // View.Table.Version it was planned on
	Members   []Member     // added or replaced, by Node
	Forget    []string     // node ids to remove from the list; applied after Members
	Slots     []SlotChange // placed partitions
	Cold      bool         // the whole cluster started again: note TimeMs in View.ColdMs
	TimeMs    int64        // when this was decided, unix ms
}

// Event is a transition that took place: committed, numbered, alternating per channel.
type Event struct {
	Seq          uint64 // counts up by one over all channels, from 1
	ID           string // first 8 characters of the cluster id, "-", seq
	App, Channel string
	Kind         event.Kind
	TimeMs       int64
	Ends         uint64 // Vacated, Closed, MemberRemoved and RegionInactive: seq of the event that it ends
	SinceMs      int64  // TimeMs of that event
	User         string // the user of a member event, or the region of a region event
}

// Position is a place in the order of enumeration: by ring.Hash, then app, then name. The zero Position is before all.
// App may be left empty where the enumeration is of one app.
type Position struct {
	Hash      uint64
	App, Name string
}

// OccupiedItem is one channel of the occupied set.
type OccupiedItem struct {
	App, Name string
	Seq       uint64 // of its occupied event
	SinceMs   int64
}

// Server is a raft server for Bootstrap.
type Server struct{ ID, Addr string }

// ServerInfo is a raft server as the log has it.
type ServerInfo struct {
	ID, Addr string
	Voter    bool
}

// Forwarder carries a payload to the leader's HandleForward and brings the answer back. It is called from one
// goroutine at a time for proposals; an error means that the outcome is unknown.
type Forwarder interface {
	Forward(ctx context.Context, leader string, payload []byte) ([]byte, error)
}
