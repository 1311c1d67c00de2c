package events

import (
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/policy"
)

// gap is what a pass knows about events that the log gave up, or that came while the rule was off. The sink is told of the whole range, alone, before it is
// sent anything of it; meanwhile nothing is read. Lanes go on with what is from before.
type gap struct {
	to       uint64          // the sink was told of gaps up to here
	marker   *dispatch.Event // it is to be told of this one; nil when there is none
	flying   bool            // a request is under way
	failures int             // in a row
	at       time.Time       // not before
	since    time.Time       // when marker was found
}

// told says whether the sink knows that the range of g is not whole.
func (g *gap) told(e *dispatch.Event) bool { return e.To <= g.to }

func (g *gap) open(e *dispatch.Event, app string, now time.Time) {
	marker := *e
	marker.App = app
	*g = gap{to: g.to, marker: &marker, at: now, since: now}
}

// waits says whether there is something to do when the time comes.
func (g *gap) waits() bool { return g.marker != nil && !g.flying }

// tellGap sends the marker if it is time to. The formats of others have no word for it: there it is only noted.
func (w *work) tellGap(now time.Time) {
	g := &w.gap
	if !g.waits() || now.Before(g.at) || !w.pump.hold.Allows(now, w.pump.inFlight()) {
		return
	}
	if g.failures == 0 {
		w.config.Logger.Warn("events skipped for a target: they expired before it accepted them, or its rule was disabled",
			"app", w.rule.App, "rule", w.rule.ID, "from", g.marker.From, "to", g.marker.To)
	}
	g.flying = true
	if !w.rule.Format.MarksGaps() {
		w.reports <- gapDone{}
		return
	}
	w.tally.Attempt()
	batch := []dispatch.Event{*g.marker}
	w.helpers.Go(func() { w.reports <- gapDone{w.sink.Send(w.ctx, batch)} })
}

func (w *work) onGapTold(now time.Time, err error) {
	g := &w.gap
	g.flying = false
	if err == nil {
		w.tally.Gap()
		*g = gap{to: g.marker.To}
		w.pump.hold.Accepted(now)
		w.recovered()
		return
	}
	if w.ctx.Err() != nil {
		return // cancelled by us
	}
	g.failures++
	if g.at = now.Add(policy.Backoff(g.failures, w.config.Rand())); w.pump.hold.Refused(now, err, policy.MaxEventPause) {
		g.at = w.pump.hold.Until
	}
	w.complain(now, err)
}
