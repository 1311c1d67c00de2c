package replication

import (
	"testing"
	"time"

	"innkeeper/channel/frame"
)

// timerReceiver is a Transport that passes timers directly to the new owner.
type timerReceiver struct{ timerSet }

func (r *timerReceiver) ToHost(_ frame.GatewayID, _ uint64, _ uint32, _ uint64, m frame.ToHost) bool {
	r.receive(m.(*frame.Left))
	return true
}

func TestPreviousOwnerReportsLostTimers(t *testing.T) {
	const term = 4
	for name, c := range map[string]struct {
		keptEpoch      uint64
		askedAfter     time.Duration
		kept, received int
		lost           bool
	}{
		"timers are pending":    {keptEpoch: term, kept: 2, received: 2},
		"none were pending":     {keptEpoch: term, askedAfter: timersKept},
		"they were discarded":   {keptEpoch: term, askedAfter: timersKept, kept: 2, lost: true},
		"the term never served": {lost: true},
	} {
		var timers []*frame.Remains
		for range c.kept {
			timers = append(timers, &frame.Remains{})
		}
		var got timerReceiver
		h := handoff{env: &env{Node: &Node{Transport: &got, Now: func() time.Duration { return 0 }}}}
		h.keepTimers(c.keptEpoch, timers)
		h.tick(c.askedAfter)
		h.sendTimers(frame.GatewayID{Node: "next"}, term+1, &frame.CopyFetch{})
		if len(got.channels) != c.received || got.lost != c.lost {
			t.Errorf("%s: received %d timers with lost=%v, want %d with lost=%v", name, len(got.channels), got.lost, c.received, c.lost)
		}
	}
}
