package gateway

import "time"

// RollupWindow is how long a connection's appends to a message are collected. With the zero value, they are ordinary publishes.
type RollupWindow struct {
	Duration time.Duration
	Chosen   bool // by the client, so it also applies to a publisher that awaits each append
}

const (
	// minHold is enough to read the appends that are already waiting in the socket.
	minHold = time.Millisecond
	// probeGaps is the length of a probe, in intervals between two appends.
	probeGaps = 3
	// probePause is the time after a failed probe in which nothing is held, in lengths of that probe.
	probePause = 24
	// minProbePause applies after short probes, whose timers and wakeups cost a noticeable part of their length.
	minProbePause = 100 * time.Millisecond
	// trustedWindows is how many windows are held after the last sign that the publisher does not wait.
	trustedWindows = 4
)

// rollupPacer decides how long a connection's appends are held. It reads no clock.
//
// Holding would slow a publisher that awaits each append to one per window. When answers are quick, such a publisher looks like any
// other, so the pacer probes: it holds one append briefly, and uses whole windows only if a second one arrives meanwhile. Results are sent
// in order, so holding one append delays all later ones, and the decision applies to the whole connection.
type rollupPacer struct {
	window     RollupWindow
	trust      int // windows that are left; see trustedWindows
	probing    bool
	heldAt     time.Duration // when the latest hold began
	probeAfter time.Duration
}

// pipelined notes that an append has arrived before the previous one to its message was answered.
func (p *rollupPacer) pipelined() { p.trust = trustedWindows }

// hold returns how long to hold an append to a message that was last published at sentAt. nearLimit means that a rate limit would soon
// refuse single appends, which is worse than a delay.
//
// Windows end at multiples of their length on the wall clock. The groups of all connections then share the writes between nodes.
func (p *rollupPacer) hold(wall time.Time, now, sentAt time.Duration, nearLimit bool) time.Duration {
	p.heldAt, p.probing = now, false
	switch gap, window := now-sentAt, p.window.Duration; {
	case gap >= window:
		return 0
	case p.window.Chosen || p.trust > 0 || nearLimit:
		return untilWindowEnd(wall, window)
	case now < p.probeAfter:
		return 0
	default:
		p.probing = true
		return min(max(probeGaps*gap, minHold), window)
	}
}

// untilWindowEnd returns more than minHold.
func untilWindowEnd(wall time.Time, window time.Duration) time.Duration {
	return wall.Add(minHold).Truncate(window).Add(window).Sub(wall)
}

// elapsed notes that a hold has lasted for its full time.
func (p *rollupPacer) elapsed(now time.Duration) {
	if p.probing && p.trust == 0 {
		p.probeAfter = now + max(probePause*min(now-p.heldAt, p.window.Duration), minProbePause)
	}
	p.trust = max(p.trust-1, 0)
}
