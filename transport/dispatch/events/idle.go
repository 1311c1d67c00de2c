package events

import (
	"context"
	"slices"
	"time"

	"innkeeper/transport/dispatch"
)

// suspendAfter is how long a rule keeps its goroutine and its connections after its app's last event.
const suspendAfter = time.Minute

// suspendAt returns when the pass may end because it has nothing to do, or the zero time while it has work. The next pass starts from
// the committed cursor, so everything must be committed.
func (w *work) suspendAt() time.Time {
	p := w.pump
	switch {
	case w.rule.App == dispatch.AllApps, w.sink.HasBackgroundWork():
	case w.changed == nil, len(w.sweeps) > 0, w.gap.marker != nil:
	case p.prefix.held() > 0, p.prefix.cursor() != p.committed, p.committing, p.hold.Open, w.complained:
	case len(p.parking.channels) > 0, p.parking.dirty:
	default:
		return w.lastUsed.Add(suspendAfter)
	}
	return time.Time{}
}

// hasEvents reports whether a suspended rule's app may have events that the rule has not read.
func (s *sender) hasEvents(from begin) bool {
	select {
	case <-from.changed:
		return true
	default:
		_, _, events := s.config.Log.Read(s.rule.App, from.after, 1)
		return len(events) > 0
	}
}

// running is a sender in a term. Its fields are guarded by Dispatcher.mu.
type running struct {
	next   begin              // of the next goroutine
	cancel context.CancelFunc // nil while the sender is suspended
	done   chan struct{}      // closed when its latest goroutine has ended
	needed bool               // a caller needs the goroutine, which may be about to end
}

// launch starts the goroutine of a sender, after the previous one has ended. d.mu is held.
func (d *Dispatcher) launch(t *term, s *sender, r *running) {
	ctx, cancel := context.WithCancel(t.ctx)
	from, before, done := r.next, r.done, make(chan struct{})
	*r = running{cancel: cancel, done: done}
	t.all.Go(func() {
		defer close(done)
		defer cancel()
		if before != nil {
			<-before
		}
		if ctx.Err() != nil {
			return
		}
		// watch ignores a sender until it is suspended, so the log is checked again afterwards.
		if next, idle := s.run(ctx, from); idle && d.suspend(t, s, next) && s.hasEvents(next) {
			d.resume(t, s, false)
		}
	})
}

// suspend records that the goroutine of an idle sender is ending. It returns false if the sender was removed or is needed again.
func (d *Dispatcher) suspend(t *term, s *sender, next begin) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := t.running[s]
	if r == nil || d.term != t {
		return false
	}
	next.awaited = r.next.awaited
	if r.next = next; r.needed {
		d.launch(t, s, r)
		return false
	}
	r.cancel = nil
	t.suspended[s.rule.App] = append(t.suspended[s.rule.App], s)
	return true
}

// resume makes sure that a sender runs after the call. With awaited, it stays long enough to receive a command.
func (d *Dispatcher) resume(t *term, s *sender, awaited bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := t.running[s]
	if d.term != t || r == nil {
		return
	}
	r.next.awaited = r.next.awaited || awaited
	if r.needed = true; r.cancel == nil {
		t.unlist(s)
		d.launch(t, s, r)
	}
}

// await makes a sender run long enough to receive a command.
func (d *Dispatcher) await(ctx context.Context, t *term, s *sender) {
	select {
	case <-t.started:
		d.resume(t, s, true)
	case <-t.done:
	case <-ctx.Done():
	}
}

// unlist removes a sender from the suspended ones. Dispatcher.mu is held.
func (t *term) unlist(s *sender) {
	app := s.rule.App
	if t.suspended[app] = slices.DeleteFunc(t.suspended[app], func(other *sender) bool { return other == s }); len(t.suspended[app]) == 0 {
		delete(t.suspended, app)
	}
}

// watch resumes the suspended rules of each app that has an event after a seq.
func (d *Dispatcher) watch(t *term, after uint64) {
	log := d.config.Log
	for t.ctx.Err() == nil {
		changed := log.Changed(dispatch.AllApps)
		_, last, events := log.Read(dispatch.AllApps, after, readMax)
		next := min(after+readMax, last)
		if n := len(events); after+uint64(n) != next || n > 0 && events[n-1].Seq != next { // events were trimmed, so their apps are unknown
			d.resumeBehind(t)
			next = last
		} else {
			d.resumeApps(t, events)
		}
		if after = next; after < last {
			continue
		}
		select {
		case <-changed:
		case <-t.ctx.Done():
		}
	}
}

func (d *Dispatcher) resumeApps(t *term, events []dispatch.Event) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.term != t {
		return
	}
	for i := range events {
		for _, s := range t.suspended[events[i].App] {
			d.launch(t, s, t.running[s])
		}
		delete(t.suspended, events[i].App)
	}
}

// resumeBehind resumes each suspended rule that has unread events.
func (d *Dispatcher) resumeBehind(t *term) {
	positions := map[*sender]begin{}
	d.mu.Lock()
	for _, senders := range t.suspended {
		for _, s := range senders {
			positions[s] = t.running[s].next
		}
	}
	d.mu.Unlock()
	for s, from := range positions {
		if s.hasEvents(from) {
			d.resume(t, s, false)
		}
	}
}
