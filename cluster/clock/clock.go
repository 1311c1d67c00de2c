// Package clock provides cluster time: the wall-clock time on which a majority of the nodes agree.
//
// Every second, each node reads the wall clocks of its peers. The readings bound the time, as in Marzullo's algorithm: it is no
// earlier than what a majority of the clocks have reached, and no later than what a majority have not passed. A minority of wrong
// clocks therefore cannot move it. Between measurements, and while no majority answers, cluster time advances on the monotonic
// clock (holdover), so a step of the local wall clock has no effect either.
//
// Use [Clock.Now] for timestamps that are stored or sent, and [Clock.Earliest] to decide that something has expired. Measure
// durations with package time.
package clock

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"
)

// Tolerance is the largest offset from cluster time at which a node uses its own wall clock uncorrected.
const Tolerance = 500 * time.Millisecond

// Config connects a Clock to the cluster.
type Config struct {
	// Node is the id of this node.
	Node string
	// Electors lists the nodes whose clocks count, reachable or not. It is empty until this node knows the cluster.
	Electors func() []string
	// Peers lists the other nodes that are connected.
	Peers func() []string
	// Ask returns the result of Answer on a peer.
	Ask func(ctx context.Context, node string) ([]byte, error)
	// Boottime is a monotonic clock that keeps running while the machine is suspended.
	Boottime func() time.Duration
	// Skew is added to the local wall clock, to inject faults in tests. It may be nil.
	Skew   func() time.Duration
	Logger *slog.Logger
}

// Clock is one node's view of cluster time. It is safe for concurrent use. Now and Earliest of a nil Clock read the local clock.
type Clock struct {
	cfg     Config
	state   atomic.Pointer[state] // nil until the first measurement
	settled chan struct{}         // closed by Run
	offsets atomic.Pointer[map[string]time.Duration]

	// Owned by Run.
	heardSince time.Time // start of the uninterrupted series of rounds in which a peer answered
	reporter   reporter
}

// state is an estimate and the instant to which its offsets refer.
type state struct {
	estimate
	at instant
}

// instant is a simultaneous reading of the local clocks.
type instant struct {
	monotonic time.Time
	wall      time.Time // has no monotonic reading
	boot      time.Duration
}

// New returns a Clock that has not measured anything yet. The caller must call Run.
func New(cfg Config) *Clock {
	return &Clock{cfg: cfg, settled: make(chan struct{}), reporter: reporter{log: cfg.Logger, node: cfg.Node}}
}

// Now returns cluster time. While the clocks disagree and no majority has ever resolved that, it follows the latest clock,
// because a timestamp that is too late only delays expiry. Before the first measurement it is the local time.
func (c *Clock) Now() time.Time {
	if c == nil {
		return time.Now()
	}
	s := c.state.Load()
	if s == nil {
		return c.skewed(time.Now())
	}
	return c.project(s, s.now)
}

// Earliest returns a time that has certainly passed. It equals Now once the clock is synchronized, and is the Unix epoch until a
// majority of the clocks has been measured.
func (c *Clock) Earliest() time.Time {
	if c == nil {
		return time.Now()
	}
	s := c.state.Load()
	if s == nil || !s.bounded {
		return time.Unix(0, 0)
	}
	return c.project(s, s.earliest)
}

// Bounded reports whether Earliest is known. Once it is true, it stays true.
func (c *Clock) Bounded() bool { return c.Earliest().UnixMilli() != 0 }

// Settled reports whether Now is as reliable as it can currently be. A node must not write timestamps before that.
func (c *Clock) Settled() bool {
	select {
	case <-c.settled:
		return true
	default:
		return false
	}
}

// WaitSettled blocks until the clock has settled or ctx ends. A nil Clock is settled.
func (c *Clock) WaitSettled(ctx context.Context) error {
	if c == nil {
		return nil
	}
	select {
	case <-c.settled:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Synchronized reports whether cluster time derives from an agreement of a majority of the clocks.
func (c *Clock) Synchronized() bool {
	s := c.state.Load()
	return s != nil && s.synchronized
}

// Offset returns how far a node's wall clock was ahead of cluster time in the last round, and whether it was measured.
func (c *Clock) Offset(node string) (time.Duration, bool) {
	offsets := c.offsets.Load()
	if offsets == nil {
		return 0, false
	}
	offset, ok := (*offsets)[node]
	return offset, ok
}

// project returns the current time on a timeline that was offset from the local wall clock at s.at.
func (c *Clock) project(s *state, offset time.Duration) time.Time {
	now := time.Now()
	wall := c.skewed(now)
	elapsed, stepped := c.elapsed(s.at, now, wall)
	if offset == 0 && !stepped {
		return wall
	}
	return s.at.wall.Add(elapsed + offset)
}

// elapsed returns the real time since an instant, and whether the wall clock was stepped since. Go's monotonic clock stops while
// the machine is suspended, so the boottime clock distinguishes a suspension from a step.
func (c *Clock) elapsed(since instant, now, wall time.Time) (d time.Duration, stepped bool) {
	awake, byWall := now.Sub(since.monotonic), wall.Sub(since.wall)
	if (byWall - awake).Abs() <= Tolerance {
		return awake, false
	}
	return max(awake, min(byWall, c.cfg.Boottime()-since.boot)), true
}

// since returns the real time since an instant.
func (c *Clock) since(at instant) time.Duration {
	now := time.Now()
	d, _ := c.elapsed(at, now, c.skewed(now))
	return d
}

func (c *Clock) read() instant {
	now := time.Now()
	return instant{monotonic: now, wall: c.skewed(now).Round(0), boot: c.cfg.Boottime()}
}

func (c *Clock) skewed(t time.Time) time.Time {
	if c.cfg.Skew != nil {
		if skew := c.cfg.Skew(); skew != 0 {
			return t.Round(0).Add(skew)
		}
	}
	return t
}
