package events

import (
	"time"

	"innkeeper/transport/dispatch"
)

// readMax is how many events are read from the log in one call.
const readMax = 1000

// read gives the pump the app's new events, as far as its window and its reach allow. The position does not move for the events of
// other apps, so an idle rule commits nothing.
func (w *work) read(now time.Time) {
	for w.changed == nil && w.gap.marker == nil && w.pump.room() > 0 {
		w.readOnce(now, min(w.pump.room(), readMax))
	}
}

func (w *work) readOnce(now time.Time, limit int) {
	log, after := w.config.Log, w.pump.position()
	changed := log.Changed(w.rule.App)
	floor, last, events := log.Read(w.rule.App, after, limit)
	if len(events) > 0 {
		w.lastUsed = now
	}
	end, inGap := after, after < floor
	switch {
	case inGap:
		if gap := log.Gap(after+1, floor); !w.gap.told(&gap) { // the marker precedes all events of its range
			w.gap.open(&gap, w.rule.App, now)
			return
		}
		if events, _ = splitAbove(events, floor); len(events) < limit {
			end = floor
		}
	case len(events) < limit:
		end, w.changed = min(w.advanceTo, last), changed
	}
	events, beyond := splitAbove(events, w.pump.reach())
	if len(beyond) > 0 { // the cursor must be committed before the next event may be sent
		end, w.changed = beyond[0].Seq-1, nil
	}
	for i := range events {
		if e := &events[i]; e.Seq > w.skip && w.rule.Matches(e) {
			w.pump.take(now, *e)
		} else {
			w.pump.drop(e.Seq)
		}
	}
	w.pump.drop(end)
	if inGap {
		w.tally.Skip(w.pump.position() - after - uint64(len(events)))
	}
}

// splitAbove separates the events up to seq from those after it.
func splitAbove(events []dispatch.Event, seq uint64) (upTo, above []dispatch.Event) {
	n := len(events)
	for n > 0 && events[n-1].Seq > seq {
		n--
	}
	return events[:n], events[n:]
}
