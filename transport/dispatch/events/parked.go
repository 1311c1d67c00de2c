package events

import (
	"context"
	"errors"
	"fmt"
	"time"

	"innkeeper/cluster/protocol"
	"innkeeper/transport/dispatch"
)

// ErrNotParked means that a rule has no parked events for a channel.
var ErrNotParked = errors.New("no parked events")

// ParkedChannel describes a channel whose events a target rejects.
type ParkedChannel struct {
	Channel     string         `json:"channel"` // empty for limit events
	Since       time.Time      `json:"since"`
	Events      int            `json:"events"`
	Stored      int            `json:"stored"` // events that are stored in the parked set; the others hold back the rule's cursor
	Next        dispatch.Event `json:"next_event"`
	Skipping    bool           `json:"skipping"` // the target has not accepted the gap marker yet
	NextAttempt time.Time      `json:"next_attempt"`
	LastError   string         `json:"last_error,omitempty"`
}

// Parked lists the parked channels of a rule, oldest first.
func (d *Dispatcher) Parked(ctx context.Context, app, id string) (list []ParkedChannel, err error) {
	err = d.command(ctx, app, id, func(w *work, now time.Time) error {
		k := &w.pump.parking
		list = make([]ParkedChannel, len(k.channels))
		for i, c := range k.channels {
			list[i] = ParkedChannel{
				Channel: c.name, Since: time.UnixMilli(c.sinceMs).UTC(), Events: len(c.events), Stored: c.stored, Next: c.events[0],
				Skipping: c.skipped > 0, NextAttempt: now.Add(max(c.ready.Sub(now), k.resume.Sub(now), 0)).UTC(), LastError: c.lastError,
			}
		}
		return nil
	})
	return list, err
}

// Retry makes a rule retry one parked channel now. If channel is nil, it ends all of the rule's backoffs and pauses.
func (d *Dispatcher) Retry(ctx context.Context, app, id string, channel *string) error {
	return d.command(ctx, app, id, func(w *work, now time.Time) error {
		if channel == nil {
			w.pump.hurry(now)
			w.gap.at = now
			return nil
		}
		c, err := w.parkedChannel(*channel)
		if err == nil {
			w.pump.parking.hurry(now, c)
		}
		return err
	})
}

// Skip gives up the parked events of one channel, or of all channels if channel is nil, and returns their number. The target receives
// a gap marker for each channel, if its format has one.
func (d *Dispatcher) Skip(ctx context.Context, app, id string, channel *string) (events int, err error) {
	err = d.command(ctx, app, id, func(w *work, now time.Time) error {
		selected := w.pump.parking.channels
		if channel != nil {
			c, err := w.parkedChannel(*channel)
			if err != nil {
				return err
			}
			selected = []*parkedChannel{c}
		}
		for _, c := range selected {
			w.pump.parking.skip(now, c)
			events += len(c.events)
		}
		return nil
	})
	return events, err
}

func (w *work) parkedChannel(name string) (*parkedChannel, error) {
	if c := w.pump.parking.byName[name]; c != nil {
		return c, nil
	}
	return nil, fmt.Errorf("rule %q has %w for channel %q", w.rule.ID, ErrNotParked, name)
}

// command runs fn on the goroutine that owns a rule's state.
func (d *Dispatcher) command(ctx context.Context, app, id string, fn func(w *work, now time.Time) error) error {
	s := d.sender(app, id)
	if s == nil {
		return fmt.Errorf("%w: %q of app %q", ErrNoRule, id, app)
	}
	d.mu.Lock()
	t := d.term
	d.mu.Unlock()
	if t == nil {
		return ErrNotLeading
	}
	d.await(ctx, t, s)
	done := make(chan error, 1)
	select {
	case s.commands <- func(w *work) { done <- fn(w, time.Now()) }:
		return <-done
	case <-t.done:
		return ErrNotLeading
	case <-ctx.Done():
		return ctx.Err()
	}
}

// restoreParked loads the stored parked events. Those of a rule with a new cursor are left over from before it was disabled or deleted.
func (w *work) restoreParked(cursor uint64, fresh bool) error {
	k := &w.pump.parking
	k.clear = w.pump.before.until
	return insist(w.ctx, w.config, "read parked events", func(context.Context) error {
		channels, err := w.row.load(w.rule.App)
		if fresh {
			k.dirty = w.row.saved != nil
			return nil
		}
		k.restore(channels, cursor, w.rule.Matches)
		return err
	})
}

// retryDone reports the end of a parkedRetry.
type retryDone struct{ err error }

// retryParked starts the retry of a parked channel, if one is due.
func (w *work) retryParked(now time.Time) {
	retry := w.pump.nextRetry(now)
	if retry == nil {
		return
	}
	batch := retry.events
	if retry.skip {
		if retry.silent = retry.silent || !w.rule.Format.MarksGaps(); retry.silent {
			w.reports <- retryDone{}
			return
		}
		marker := w.config.Log.Gap(batch[0].Seq, batch[len(batch)-1].Seq)
		marker.App = w.rule.App
		batch = []dispatch.Event{marker}
	}
	w.helpers.Go(func() { w.reports <- retryDone{w.request(batch)} })
}

func (w *work) onRetry(now time.Time, err error) {
	if err != nil && w.ctx.Err() != nil {
		return // the pass is ending
	}
	k := &w.pump.parking
	retry, log := k.flying, w.config.Logger.With("app", w.rule.App, "rule", w.rule.ID)
	c, first, last := retry.channel, retry.events[0].Seq, retry.events[len(retry.events)-1].Seq
	if err != nil && !k.durable && w.config.Parked != nil {
		k.durable = w.config.Parked.Check(protocol.ParkedEvents).Usable()
	}
	confirms := w.pump.retried(now, err, w.config.Rand())
	switch {
	case err == errNoLease:
		return
	case err != nil && !(c.confirmed && c.rejectedWith(err)):
		w.complain(now, err)
		return
	case err != nil:
		w.tally.Failed(now, err)
	case retry.skip:
		w.tally.Skip(uint64(len(retry.events)))
		w.tally.Gap()
		log.Warn("parked events skipped by an operator", "channel", c.name, "events", len(retry.events), "from", first, "to", last, "gap_marker", !retry.silent)
	default:
		w.tally.Accepted(len(retry.events), last)
		if len(c.events) == 0 && c.confirmed {
			log.Info("parked events delivered", "channel", c.name)
		}
	}
	if confirms {
		log.Warn("channel parked: the target rejects its events but accepts others; see innkeeper rules parked", "channel", c.name, "err", err)
	}
	w.recovered()
}

// warnIfExhausted logs once each time the parked set fills up.
func (w *work) warnIfExhausted() {
	was := w.exhausted
	if w.exhausted = w.pump.parking.exhausted(); w.exhausted && !was {
		w.config.Logger.Warn("the parked set is full, so rejected events will block other channels; fix the target or run innkeeper rules skip",
			"app", w.rule.App, "rule", w.rule.ID, "channels", len(w.pump.parking.channels), "events", w.pump.parking.size())
	}
}
