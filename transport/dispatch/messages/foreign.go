package messages

import (
	"context"
	"slices"
	"sync/atomic"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// After the clock has gone back, publishes from before a rule can have later times than its start. A time in the future does not prove that a
// publish is such a foreign one, because the clock may have been wrong again. The owner of a channel can prove it: a publish is older than
// some moment if it has a later time than all publishes that the owner has stored since. That knowledge ends with the process or with a new
// term, so the rule visits the waiting channels immediately, and stores its positions after the foreign publishes.

// timePeak is the latest time of the publishes that this node has stored since some moment, or the time of that moment.
type timePeak struct{ ms atomic.Int64 }

func (p *timePeak) raise(ms int64) {
	for was := p.ms.Load(); was < ms && !p.ms.CompareAndSwap(was, ms); was = p.ms.Load() {
	}
}

// timePeaks has the only valid timePeak. It has none unless the clock has gone back.
type timePeaks struct {
	current atomic.Pointer[timePeak]
	// early covers the publishes that preceded the start of a rule. They can be that rule's own, and look foreign if the clock goes back
	// again before the start is corrected.
	early timePeak
}

// from returns a timePeak that covers the publishes from now on. Rules share it until the clock goes back again.
func (ps *timePeaks) from(nowMs int64) *timePeak {
	for {
		p := ps.current.Load()
		if p != nil && !serial.IsAhead(p.ms.Load(), nowMs) {
			p.raise(nowMs)
			return p
		}
		next := &timePeak{}
		next.raise(nowMs)
		if ps.current.CompareAndSwap(p, next) {
			return next
		}
	}
}

// NoteTime must receive the time of publishes before they can be read. early means that a rule may have a later start. It does not block.
func (e *Engine) NoteTime(nowMs int64, early bool) {
	if early {
		e.peaks.early.raise(nowMs)
	}
	if p := e.peaks.current.Load(); p != nil {
		p.raise(nowMs)
	}
}

// foreignTimes says that the rule had no publish with a time before untilMs when peak began.
type foreignTimes struct {
	peak    *timePeak
	untilMs int64
}

// excludeBefore notes that the publishes that exist now are foreign if their times are in the future and before untilMs. It reports whether
// that is new.
func (s *ruleStart) excludeBefore(untilMs, nowMs int64, peaks *timePeaks) bool {
	was := s.foreign.Load()
	if !serial.IsAhead(untilMs, nowMs) || was != nil && was.untilMs <= untilMs {
		return false
	}
	return s.foreign.CompareAndSwap(was, &foreignTimes{peaks.from(nowMs), untilMs})
}

// countForeign returns how many publishes at the start of a list are known to be older than the rule. It must follow the read.
func (s *ruleStart) countForeign(list []*frame.Delivery, peaks *timePeaks) int {
	f := s.foreign.Load()
	if f == nil {
		return 0
	}
	peakMs := max(f.peak.ms.Load(), peaks.early.ms.Load())
	if peaks.current.Load() != f.peak {
		return 0
	}
	for i, d := range slices.Backward(list) {
		if d.TimeMs < f.untilMs && serial.IsAhead(d.TimeMs, peakMs) {
			return i + 1
		}
	}
	return 0
}

// passForeign advances a task beyond the foreign publishes that it has read, and returns the others.
func (j *job) passForeign(t *task, list []*frame.Delivery) []*frame.Delivery {
	n := j.start.countForeign(list, j.peaks)
	if n > 0 {
		t.cursor = max(t.cursor, frame.SerialPosition(list[n-1].Serial))
		j.storePosition(t) // even if the target does not accept the others
	}
	return list[n:]
}

// visitBacklog makes an app's rules read the channels that wait for any of them.
func (e *Engine) visitBacklog(id string, rules []*rule) {
	readers := slices.DeleteFunc(slices.Clone(rules), func(r *rule) bool { return r.source != channel.SourceHistory })
	if len(readers) > 1 && e.cfg.Backlog != nil {
		e.group.Go(func() { e.reportUndelivered(e.group.Ctx, id) })
	}
}

// reportUndelivered scans the disk for one app at a time, because a step of the clock can concern all apps.
func (e *Engine) reportUndelivered(ctx context.Context, id string) {
	select {
	case e.visiting <- struct{}{}:
		e.cfg.Backlog.ReportUndelivered(ctx, id)
		<-e.visiting
	case <-ctx.Done():
	}
}
