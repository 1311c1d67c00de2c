package host

import (
	"testing"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
	"innkeeper/channel/serial"
)

func TestOnlyUndeliveredPresenceEventsAwaitARule(t *testing.T) {
	var r history.Replica
	enter, leave := serial.At(1, 0), serial.At(2, 0)
	for _, at := range []channel.Stamp{enter, leave} {
		r.Add(at, 1, &frame.Delivery{Serial: at.Format("x"), Presence: make([]frame.Member, 1)})
	}
	if !awaitsRule(channel.SourceHistory, r.Entries(enter)) || awaitsRule(channel.SourceHistory, r.Entries(leave)) || awaitsRule(channel.SourceOccupancy, r.Entries(enter)) {
		t.Error("only a rule that has not delivered the leave should keep the events")
	}
}
