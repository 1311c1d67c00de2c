package stall

import (
	"slices"
	"time"

	"innkeeper/actor/std/backoff"
)

const (
	// significant is the shortest stall that counts against the stability of a process.
	significant = 500 * time.Millisecond
	// A process is Unstable after unstableStalls significant stalls within window that add up to unstableLost, and Suspect after
	// suspectStalls of them. A single stall is never enough: a long one already costs the node its lease.
	window                        = 20 * time.Second
	suspectStalls, unstableStalls = 2, 3
	unstableLost                  = 3 * time.Second
	// An Unstable process is Stable again after the hold-down time without a significant stall. That time starts at holdDownMin and
	// doubles with each relapse within relapseWithin.
	holdDownMin, holdDownMax = 15 * time.Second, 2 * time.Minute
	relapseWithin            = 10 * time.Minute
)

// Stability says whether a process stalls repeatedly.
type Stability uint8

// The levels of stability.
const (
	Stable   Stability = iota
	Suspect            // it has stalled more than once
	Unstable           // it stalls often enough to delay the other nodes
)

// flapDetector derives the Stability from a series of stalls, with hysteresis. It reads no clock.
type flapDetector struct {
	recent   []ended // the significant stalls of the latest window
	holdDown time.Duration
	stableAt time.Duration // the end of the latest hold-down time
	cause    Cause         // of the latest significant stall
}

// observe adds a stall. One that the process caused with its own work is ignored, because that work would only move to another node.
func (d *flapDetector) observe(s ended) {
	if s.Lost < significant || s.Cause == Busy {
		return
	}
	d.cause = s.Cause
	if s.at-s.Lost < d.stableAt {
		d.stableAt = s.at + d.holdDown
		return
	}
	d.recent = append(slices.DeleteFunc(d.recent, func(old ended) bool { return s.at-old.at > window }), s)
	var lost time.Duration
	for _, r := range d.recent {
		lost += r.Lost
	}
	if len(d.recent) < unstableStalls || lost < unstableLost {
		return
	}
	if s.at-d.stableAt >= relapseWithin {
		d.holdDown = 0
	}
	d.holdDown = backoff.Next(d.holdDown, holdDownMin, holdDownMax)
	d.recent, d.stableAt = nil, s.at+d.holdDown
}

func (d *flapDetector) stability(now time.Duration) Stability {
	switch n := len(d.recent); {
	case now < d.stableAt:
		return Unstable
	case n >= suspectStalls && now-d.recent[n-suspectStalls].at <= window:
		return Suspect
	}
	return Stable
}

// Stability reports whether the process stalls repeatedly, and the cause of its latest long stall.
func (w *Watch) Stability() (Stability, Cause) {
	if w == nil {
		return Stable, None
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.flaps.stability(time.Since(w.began)), w.flaps.cause
}
