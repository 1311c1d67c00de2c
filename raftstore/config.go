package raftstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"innkeeper/actor/turn"
	"innkeeper/cluster/clock"
	"innkeeper/raftstore/internal/votes"
)

// Config says how a store runs. Fields without "default" are required.
type Config struct {
	NodeID string // raft server id; default Disk.NodeID()
	Disk   Disk

	Listener net.Listener // accepts raft connections; the store closes it
	Dial     func(ctx context.Context, addr string) (net.Conn, error)
	// DialNode connects to a node wherever it is at present; addr is where the log has it. Only a leader corrects the log, so
	// nodes that all moved need this to elect one. Default: Dial(ctx, addr).
	DialNode func(ctx context.Context, node, addr string) (net.Conn, error)

	Boot    string // id of this start, as members have it; "": this node announces no level
	Release string // version of this program, for people
	Level   Level  // what this node understands; default LevelNewest. Tests may set it, but not below LevelOldest
	// FoundingLevel returns the highest level at which a cluster may start that this node bootstraps. It has to consider the founders that are
	// not Raft servers yet. If it is nil, the cluster starts at LevelOldest.
	FoundingLevel func() Level
	// Linked is the level that a running process of another node said it understands, 0 while none is linked. Nil: nobody is.
	Linked func(node string) Level
	// Peers lists the linked core nodes. Nil: there are none.
	Peers func() []string

	// Mirror makes this the store of a gateway node, which Mirroring.Update feeds. It never joins the Raft group.
	Mirror bool
	// Unmirrored lists the tables that mirrors do not receive. They can write to them all the same.
	Unmirrored []string

	Forward   Forwarder // carries proposals to the leader; nil: this node proposes only while it leads
	ClusterID string    // refuse a disk of another cluster; default: accept any
	Retention int       // events kept for readers at least; default 1,000,000. The leader's counts

	// What is kept at most, though a cursor be behind; beyond that events are folded for it. The leader's counts.
	RetentionMax      int           // events; default four times Retention
	RetentionMaxBytes int           // memory of the events; default 512 MiB
	RetentionAge      time.Duration // by cluster time; 0: any

	Clock *clock.Clock // by which rows and events expire; default: the local clock
	// EraseDelay is how long expired rows and events stay after the clock has leaped by more than a day. It may be nil.
	EraseDelay func() time.Duration

	// OnFatal is called once, from a goroutine of its own, when the store stops by itself with a *FatalError. The node
	// is cut off from raft already. It may call Close.
	OnFatal func(error)

	// Standalone says that the node is configured without other nodes. After a bootstrap, it starts an election immediately.
	Standalone bool
	// LocalOnly says that other machines cannot reach the node. If it is also Standalone and the only server, it starts an election
	// immediately after a restart too. Other nodes first wait for a leader, because their disk may be a copy from before the cluster grew.
	LocalOnly bool

	// DiskObserver is told of operations on the disk; default: nobody is.
	DiskObserver DiskObserver

	Heartbeat     time.Duration // a follower without word from the leader for one to two of this elects; default 500ms
	Election      time.Duration // a candidate tries again after one to two of this; default 500ms
	LeaderLease   time.Duration // a leader without a majority steps down after this; less than Heartbeat; default 400ms
	CommitTimeout time.Duration // followers hear of an urgent commit after one to two of this at the latest; default 20ms
	RPCTimeout    time.Duration // for raft's calls between nodes; default 3s
	ApplyTimeout  time.Duration // for a command to be committed, before its outcome is called unknown; default 5s
	DiskTimeout   time.Duration // a leader whose write takes longer stops, and a follower whose write takes twice as long while there is a leader; default 10s
	// VoterWait is how long a node that has just started waits for all other voters before it votes without them. A node restored from
	// an old copy of its disk is harmless if the others return within this time. Default 5s.
	VoterWait time.Duration

	// A snapshot is taken when this many entries came since the last one, looked at every one to two intervals; this
	// many entries before the end of the log stay for followers that lag. Full entries have 64 KB. Defaults 4096, 30s, 1024.
	SnapshotEntries  uint64
	SnapshotInterval time.Duration
	TrailingEntries  uint64

	Logger *slog.Logger // default: discard

	tableObserver TableObserver
	eventObserver func(*Events)
	turns         *turn.Turns // see WithTurns
}

// WithTableObserver returns c with an observer, which may be nil. It is a function because the fields and methods of Config are public API.
func WithTableObserver(c Config, observer TableObserver) Config {
	c.tableObserver = observer
	return c
}

// WithEventObserver returns c with a function that runs after each batch with events, before the next one is applied. It must not block.
// Simulations use it to read events that the retention limits discard before any reader can ask for them.
func WithEventObserver(c Config, observer func(*Events)) Config {
	c.eventObserver = observer
	return c
}

func setDefault[T comparable](v *T, d T) {
	var zero T
	if *v == zero {
		*v = d
	}
}

// complete checks the configuration and fills in the defaults.
func (c *Config) complete() error {
	switch {
	case c.Disk == nil:
		return errors.New("config: no disk")
	case c.Listener == nil || c.Dial == nil && c.DialNode == nil:
		return errors.New("config: listener and dial are needed")
	case len(c.NodeID) > 127:
		return fmt.Errorf("config: node id %q is too long", c.NodeID)
	case c.Level != 0 && c.Level < LevelOldest:
		return fmt.Errorf("config: feature level %d is below %d, the lowest at which this version runs", c.Level, LevelOldest)
	case c.Retention < 0:
		return fmt.Errorf("config: retention of %d events", c.Retention)
	case c.RetentionMax < 0 || c.RetentionMaxBytes < 0 || c.RetentionAge < 0:
		return fmt.Errorf("config: retention of at most %d events, %d bytes, %v", c.RetentionMax, c.RetentionMaxBytes, c.RetentionAge)
	}
	if c.DialNode == nil {
		dial := c.Dial
		c.DialNode = func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) }
	}
	setDefault(&c.NodeID, c.Disk.NodeID())
	setDefault(&c.Retention, 1_000_000)
	setDefault(&c.RetentionMax, 4*c.Retention)
	setDefault(&c.RetentionMaxBytes, 512<<20)
	c.RetentionMax = max(c.RetentionMax, c.Retention)
	setDefault(&c.Level, LevelNewest)
	if c.Peers == nil {
		c.Peers = func() []string { return nil }
	}
	if c.Linked == nil {
		c.Linked = func(string) Level { return 0 }
	}
	setDefault(&c.Heartbeat, 500*time.Millisecond)
	setDefault(&c.Election, 500*time.Millisecond)
	setDefault(&c.LeaderLease, 400*time.Millisecond)
	setDefault(&c.CommitTimeout, 20*time.Millisecond)
	setDefault(&c.RPCTimeout, 3*time.Second)
	setDefault(&c.ApplyTimeout, 5*time.Second)
	setDefault(&c.DiskTimeout, 10*time.Second)
	setDefault(&c.VoterWait, 5*time.Second)
	setDefault(&c.SnapshotEntries, 4096)
	setDefault(&c.SnapshotInterval, 30*time.Second)
	setDefault(&c.TrailingEntries, 1024)
	if c.LeaderLease >= c.Heartbeat {
		// Between the two another node may lead while this one still confirms that it does: see Verify.
		return fmt.Errorf("config: a leader's lease of %v does not end before a follower elects, after %v", c.LeaderLease, c.Heartbeat)
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.DiskObserver == nil {
		c.DiskObserver = unobserved{}
	}
	if c.OnFatal == nil {
		c.OnFatal = func(error) {}
	}
	return nil
}

// cachedEntries stay in memory for followers: 8 MB when they are full.
const cachedEntries = 128

func (c *Config) raft(logger hclog.Logger) *raft.Config {
	return &raft.Config{
		ProtocolVersion:    3,
		HeartbeatTimeout:   c.Heartbeat,
		ElectionTimeout:    c.Election,
		LeaderLeaseTimeout: c.LeaderLease,
		CommitTimeout:      c.CommitTimeout,
		MaxAppendEntries:   votes.MaxAppendEntries,
		BatchApplyCh:       true,
		TrailingLogs:       c.TrailingEntries,
		SnapshotInterval:   c.SnapshotInterval,
		SnapshotThreshold:  c.SnapshotEntries,
		LocalID:            raft.ServerID(c.NodeID),
		Logger:             logger,
		NoLegacyTelemetry:  true,
		// Not ShutdownOnRemove: raft would stop under our feet and leave futures without an answer.
	}
}
