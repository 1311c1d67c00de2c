package events

import (
	"time"

	"innkeeper/cluster/tick"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/policy"
)

const (
	sweepCheck = time.Second
	// sweepPace is the time between two cursors, so that a sweep adds at most 200 entries per second to the log.
	sweepPace = 5 * time.Millisecond
)

// sweep advances the cursors of idle rules whenever the log asks for it; see dispatch.EventLog.SweepBelow.
func (d *Dispatcher) sweep(t *term) {
	ctx, log, ticker := t.ctx, d.config.Log, tick.Every(sweepCheck)
	for swept := uint64(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.Next():
		}
		if d.unswept.Swap(false) {
			swept = 0
		}
		below := log.SweepBelow()
		_, last, _ := log.Read(dispatch.AllApps, 0, 0)
		if below <= swept || below-swept < (last-below)/8 { // a round visits every rule, so it waits for some progress
			continue
		}
		swept = below
		for _, s := range d.senders() {
			if cursor, ok := log.Cursor(s.rule.Cursor()); !ok || cursor >= below {
				continue
			}
			select {
			case s.sweeps <- struct{}{}:
			default:
			}
			d.resume(t, s, false)
			if !policy.Sleep(ctx, sweepPace) {
				return
			}
		}
	}
}
