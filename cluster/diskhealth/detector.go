package diskhealth

import (
	"math/bits"
	"slices"
	"time"
)

const (
	// tick is the interval between samples.
	tick = 250 * time.Millisecond
	// stallAfter is how long a write must be pending for the disk to count as stalled. A leader with a pending write renews no
	// leases, and the oldest lease has three seconds left, so another leader must be elected well before that.
	stallAfter = time.Second
	// A disk becomes slow when it has spent slowTicks of the last windowTicks in writes that took at least slowWrite. Lease renewals
	// wait behind several such writes, so this must be noticed as early as a stall. It stays slow until it catches up with its writes.
	slowWrite              = 500 * time.Millisecond
	slowTicks, windowTicks = 4, 6
	// evacuateAfter is how long a disk must be full before its node asks to be cordoned. Nodes measure their free space once per
	// second, so by then all that share the disk have reported it too.
	evacuateAfter = 2 * time.Second
)

// Condition is the state of a disk. The values are sent between nodes and are ordered by severity.
type Condition uint8

// The conditions of a disk.
const (
	OK      Condition = iota
	Low               // too little space is free to fetch the messages of more partitions
	Full              // the reserve for the Raft log is reached, so new messages are not stored
	Slow              // writes complete, but slowly
	Stalled           // a write does not complete
	NoSpace           // a write waits for free space
)

var conditionNames = [...]string{"ok", "low", "full", "slow", "stalled", "no_space"}

// String is the label used in metrics and in the cluster status.
func (c Condition) String() string {
	if int(c) < len(conditionNames) {
		return conditionNames[c]
	}
	return "unknown"
}

// ConditionNames lists the labels of all conditions.
func ConditionNames() []string { return slices.Clone(conditionNames[:]) }

// responsive reports whether writes complete in good time.
func (c Condition) responsive() bool { return c < Slow }

// problem completes the sentence "the disk ...".
func (c Condition) problem() string {
	switch c {
	case Low:
		return "is low on space"
	case Full:
		return "is almost full"
	case Slow:
		return "is slow"
	case NoSpace:
		return "is full"
	}
	return "does not complete writes"
}

// Space is what the message store knows about free space. It is zero on a node without a message store.
type Space struct {
	Full    bool          // new messages are refused
	Low     bool          // too little is free to fetch the messages of more partitions
	Blocked time.Duration // for how long a write has been waiting on a full disk
}

// reading is the classification of a disk at one tick.
type reading struct {
	condition Condition
	latency   time.Duration // of the slowest write in the last second, complete or not
	evacuate  bool          // the disk has been full, and has been at least low ever since
}

// detector classifies a disk from its samples. It does no I/O and reads no clock.
type detector struct {
	slow     uint32           // one bit per tick, the latest in bit 0: a slow write was in progress
	recent   [4]time.Duration // slowest write of each of the latest ticks
	isSlow   bool
	fullFor  time.Duration
	evacuate bool
}

func (d *detector) observe(s sample) reading {
	pending := max(s.pending, s.space.Blocked)
	slowest := max(pending, s.completed)
	copy(d.recent[1:], d.recent[:])
	d.recent[0] = slowest
	d.slow <<= 1
	if slowest >= slowWrite {
		d.slow |= 1<<min(slowest/tick, windowTicks) - 1
	}
	d.slow &= 1<<windowTicks - 1
	if d.fullFor += tick; !s.space.Full {
		d.fullFor = 0
	}
	d.evacuate = d.fullFor >= evacuateAfter || d.evacuate && (s.space.Full || s.space.Low)

	r := reading{latency: slices.Max(d.recent[:]), evacuate: d.evacuate}
	busy := slowest >= tick/2 // the monitor keeps a suspect disk supplied with test writes
	d.isSlow = busy && r.latency >= slowWrite && (d.isSlow || bits.OnesCount32(d.slow) >= slowTicks)
	switch {
	case pending >= stallAfter && (s.noSpace || s.space.Blocked >= stallAfter):
		r.condition = NoSpace
	case pending >= stallAfter:
		r.condition = Stalled
	case d.isSlow:
		r.condition = Slow
	case s.space.Full:
		r.condition = Full
	case s.space.Low:
		r.condition = Low
	}
	return r
}
