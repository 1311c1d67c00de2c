package raftstore

import (
	"context"

	"innkeeper/cluster/ring"
	"innkeeper/raftstore/internal/fsm"
	"innkeeper/raftstore/internal/observe"
)

// View is what the log says about members and placement. It is immutable and shared: never write to it.
type View struct {
	Index     uint64     // raft index this view is true for
	ClusterID string     // "" before the first leader committed it
	Members   []Member   // sorted by node id
	Table     ring.Table // Version is the version of members and table together
	ColdMs    int64      // unix ms of the last start of the whole cluster, 0 if none was noted
	LastSeq   uint64     // seq of the newest event

	Level        Level  // as recorded in the log; see Levels.InForce
	LevelRelease string // of the node that raised it; "" while nobody has
}

// Server is a raft server for Bootstrap.
type Server struct{ ID, Addr string }

// Forwarder carries a payload to the leader's HandleForward and brings the answer back. It must be safe for
// concurrent use. An error means that the outcome is unknown.
type Forwarder interface {
	Forward(ctx context.Context, leader string, payload []byte) ([]byte, error)
}

// These types are part of the replicated state, and are documented in package fsm.
type (
	Member           = fsm.Member
	MemberState      = fsm.MemberState
	MembershipChange = fsm.MembershipChange
	SlotChange       = fsm.SlotChange
	Repartition      = fsm.Repartition
	Placement        = fsm.Placement
	ServerInfo       = fsm.ServerInfo
	Event            = fsm.Event
	Gap              = fsm.Gap
	Notice           = fsm.Notice
	Position         = fsm.Position
	OccupiedItem     = fsm.OccupiedItem
	MemberQuery      = fsm.MemberQuery
	ChannelMember    = fsm.ChannelMember
	Put              = fsm.Put
	Row              = fsm.Row
	RowValue         = fsm.RowValue
	TableObserver    = observe.TableObserver
	TableState       = observe.TableState
)

// The states of a member.
const (
	Alive   = fsm.Alive
	Leaving = fsm.Leaving
	Dead    = fsm.Dead
)

const (
	// AllApps selects the events of every app.
	AllApps = fsm.AllApps
	// CursorReach is how far ahead of its committed cursor a reader may deliver events.
	CursorReach = fsm.CursorReach
)
