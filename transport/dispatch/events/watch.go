package events

import (
	"runtime"
	"time"

	"innkeeper/actor/std/tick"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/runner"
)

// watch wakes the rules of each app that has an event after a seq.
func (t *term) watch(after uint64) {
	for log := t.config.Log; t.Ctx.Err() == nil; {
		changed := log.Changed(dispatch.AllApps)
		_, last, events := log.Read(dispatch.AllApps, after, readMax)
		next := min(after+readMax, last)
		if n := len(events); after+uint64(n) != next || n > 0 && events[n-1].Seq != next { // events were trimmed, so their apps are unknown
			t.wakeBehind()
			next = last
		} else if n > 0 {
			t.wake(dispatch.AllApps)
			for i := range events {
				if i > 0 && events[i].App == events[i-1].App {
					continue
				}
				if i > 0 {
					yield()
				}
				t.wake(events[i].App)
			}
		}
		after = next
		if after < last {
			continue
		}
		select {
		case <-changed:
		case <-t.Ctx.Done():
		}
	}
}

// yield is called between the rules of a large batch. A failover can have events for thousands of apps. If all their rules became runnable
// together, they would fill the scheduler's queue and delay every step of a client's request and of Raft.
func yield() { runtime.Gosched() }

func (t *term) wake(app string) {
	for _, w := range t.runtime.Workers(app) {
		w.Wake()
	}
}

// wakeBehind wakes each rule that has events or a gap after its cursor.
func (t *term) wakeBehind() {
	for _, w := range t.runtime.All() {
		if cursor, _ := t.config.Log.Cursor(w.Rule.Cursor()); t.behind(w.Rule.App, cursor) {
			w.Wake()
			yield()
		}
	}
}

// behind reports whether an app has events or a gap after a cursor.
func (t *term) behind(app string, cursor uint64) bool {
	floor, _, events := t.config.Log.Read(app, cursor, 1)
	return len(events) > 0 || floor > cursor
}

const (
	sweepCheck = time.Second
	// sweepPace is the time between two cursors, so that a sweep adds at most 200 entries per second to the log.
	sweepPace = 5 * time.Millisecond
)

// sweep advances the cursors of idle rules whenever the log asks for it; see dispatch.EventLog.SweepBelow.
func (t *term) sweep() {
	for log, ticker := t.config.Log, tick.Every(sweepCheck); ; {
		select {
		case <-t.Ctx.Done():
			return
		case <-ticker.Next():
		}
		below, swept := log.SweepBelow(), t.sweepBelow.Load()
		_, last, _ := log.Read(dispatch.AllApps, 0, 0)
		if below <= swept || below-swept < (last-below)/8 { // a round visits every rule, so it waits for some progress
			continue
		}
		t.sweepBelow.Store(below)
		for _, w := range t.runtime.All() {
			if cursor, ok := log.Cursor(w.Rule.Cursor()); !ok || cursor >= below {
				continue
			}
			w.Wake()
			if !runner.Sleep(t.Ctx, sweepPace) {
				return
			}
		}
	}
}
