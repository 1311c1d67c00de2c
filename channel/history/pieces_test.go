package history

import (
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

func TestPieceAfterARestartNeedsTheWholeText(t *testing.T) {
	receipt := &frame.Receipt{Group: "agents", Role: frame.RoleDraft}
	draft := &frame.Delivery{Serial: serial.At(1000, 0).Format("first"), Messages: []frame.Message{text("a", nil)}, Receipt: receipt}
	piece := &frame.Receipt{Group: "agents", Role: frame.RoleDraft, Draft: serial.OfMessage(draft.Serial, 0)}
	log := Log{buf: bufferOf([]*frame.Delivery{draft}, 0)}
	for _, c := range []struct {
		series string
		action frame.Action
		want   frame.Refusal
	}{
		{"first", frame.MessageAppend, frame.Accepted},
		{"second", frame.MessageAppend, frame.NotFound},
		{"second", frame.MessageUpdate, frame.Accepted},
	} {
		edit := &frame.Edit{Action: c.action, Serial: serial.OfMessage(draft.Serial, 0)}
		p := &frame.Publish{Messages: []frame.Message{text("b", edit)}, Receipt: piece}
		if got := log.CheckEdits(&Env{Config: Config{Series: c.series}, Disk: &Disk{}}, p); got != c.want {
			t.Errorf("action %v in the series %s: got %v, want %v", c.action, c.series, got, c.want)
		}
	}
}
