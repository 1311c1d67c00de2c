package channel

import (
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// TestRetriedChangeNeedsNoMessage: it has an answer, also while the message that it is about cannot be read.
func TestRetriedChangeNeedsNoMessage(t *testing.T) {
	st := newStand(t, lasting)
	at := serial.At(st.now.UnixMs, 0).Format("x")
	d := &frame.Delivery{ID: "retried", Serial: at, TimeMs: st.now.UnixMs, Messages: []frame.Message{edit(frame.MessageAppend, "00001700000000-000@x", "a")}}
	st.s.Adopt(replicaWith(lasting, st.now, d), false)
	for id, want := range map[string]bool{"retried": false, "new": true} {
		if got := st.s.ReadForEdit(&frame.Publish{ID: id, Messages: d.Messages}); (got != nil) != want {
			t.Errorf("%s: the read is %+v, want one: %v", id, got, want)
		}
	}
}
