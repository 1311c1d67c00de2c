package host

import (
	"context"
	"time"

	"innkeeper/actor/std/backoff"
	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
	"innkeeper/channel/serial"
)

// The pauses between the scans of a partition whose disk is incomplete.
const (
	rescanFirst = time.Second
	rescanMost  = time.Minute
)

// isWatched reports whether a message or presence rule selects a channel.
func isWatched(s *channel.Settings) bool { return s.RuleSources&channel.SourceHistory != 0 }

// appendStored adds a publish to a write, and notes whether rules have to deliver it.
func appendStored(list []channel.Stored, d *frame.Delivery, s *channel.Settings) []channel.Stored {
	if !s.Persist.Stores(d) {
		return list
	}
	one := history.Encode(d)
	one.Rules, one.Volatile = history.NoRule, history.IsVolatile(d, isWatched(s))
	if isWatched(s) {
		one.Rules, one.Prev = history.ForRules, serial.Parse(d.Prev)
	}
	return append(list, one)
}

// ruleCursor returns up to where rules have delivered the channel. It is zero if that is unknown, or if no rule selects it. a.mu is held.
func (a *activation) ruleCursor() channel.Stamp {
	if a.progress == nil || a.progress.what&channel.SourceHistory == 0 {
		return channel.Stamp{}
	}
	return a.progress.delivered
}

// saveCursor writes the rules' cursor of a stored channel, with the disk's next commit.
func (h *Host) saveCursor(app, name string, sent channel.Stamp) {
	if settings := h.cfg.Settings(app, name); h.keepsOnDisk(&settings) && isWatched(&settings) {
		h.cfg.Archive.Write(positionOf(app, name), settings.Persist, withSent(nil, sent), nil)
	}
}

// readPage performs a read. Only rules see the publishes that are stored only for them.
func (t *term) readPage(r *history.Read, c frame.Position) (*history.Page, error) {
	h := t.partition.host
	h.extendEnd(r)
	switch {
	case h.cfg.Backlog == nil:
	case r.ForRule():
		r.MayLack(h.cfg.Backlog.Dropped(c.App))
	default:
		if age := r.MaxAge(); age > 0 {
			r.MayLack(serial.Max(h.olderThan(age), t.displacedFloor)) // a channel whose publishes have all expired leaves no record
		}
		return r.Run(h.cfg.Backlog.ForClients(c), c)
	}
	return r.Run(h.cfg.Archive, c)
}

// resumeRules reports the channels that earlier terms have left undelivered. They are not in memory, so nothing else would report them
// before their next publish. mayBeInFlight is set until the first scan of a term.
func (t *term) resumeRules(pause time.Duration, mayBeInFlight bool) {
	p, h := t.partition, t.partition.host
	if t.over.Load() {
		return
	}
	h.readers.room <- struct{}{}
	held := h.cfg.Lease.Held()
	complete := held && h.cfg.Backlog.Undelivered(p.of.began, p.id, len(p.of.parts), func(c channel.Undelivered) {
		t.reportUndelivered(c, mayBeInFlight)
	})
	<-h.readers.room
	if !complete {
		pause = backoff.Next(pause, rescanFirst, rescanMost)
		time.AfterFunc(pause, func() { h.readers.run(func() { t.resumeRules(pause, mayBeInFlight && !held) }) })
	}
}

// ReportUndelivered reports a Change for each stored channel of an app that is behind its cursor, in the partitions that this node serves. It blocks.
// The result is false if it may have missed one.
func (h *Host) ReportUndelivered(ctx context.Context, app string) (complete bool) {
	flushed := make(chan struct{})
	h.cfg.Archive.Flush(func() { close(flushed) }) // positions wait for the next commit
	select {
	case <-flushed:
	case <-ctx.Done():
		return false
	}
	complete = true
	l := h.layout.Load()
	for i := range l.parts {
		var t *term
		p := &l.parts[i]
		p.locked(func() {
			if p.at == serving { // otherwise the next term scans the partition
				t = p.term
			}
		})
		if t == nil || ctx.Err() != nil {
			continue
		}
		complete = h.cfg.Backlog.Undelivered(p.of.began, p.id, len(l.parts), func(c channel.Undelivered) {
			if c.App == app {
				t.reportUndelivered(c, false)
			}
		}) && complete
	}
	return complete && ctx.Err() == nil
}

// reportUndelivered passes a channel to the rules, unless its cursor in memory shows that they have delivered it meanwhile.
func (t *term) reportUndelivered(c channel.Undelivered, mayBeInFlight bool) {
	p, pos := t.partition, positionOf(c.App, c.Name)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.owns(t.epoch) {
		return
	}
	if a := p.channels.find(pos); a != nil {
		a.mu.Lock() // see notifyRules
		defer a.mu.Unlock()
		c.Cursor = serial.Max(c.Cursor, a.ruleCursor())
	}
	if c.Cursor.Less(c.Latest) {
		p.host.cfg.RuleNotifier.Changed(Change{
			Part: p.id, Epoch: t.epoch, App: c.App, Name: c.Name, What: channel.SourceHistory,
			Delivered: c.Cursor.Position(), Latest: c.Latest, MayBeInFlight: mayBeInFlight,
			Stored: true, RulesMayBeAhead: true, Ahead: c.Ahead,
		})
	}
}
