package stored

import (
	"testing"

	"innkeeper/archive"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
)

// persist_last keeps the newest Message with the Changes that follow it, and removes what is Aside.
func TestReceiptsOutliveTheirQuestions(t *testing.T) {
	encode := func(role frame.ReceiptRole, messages ...frame.Message) []byte {
		return history.Encode(&frame.Delivery{Serial: "01700000000000-000@a", Messages: messages, Receipt: &frame.Receipt{Group: "g", Role: role}}).Data
	}
	reply := encode(frame.RolePosition, frame.Message{Name: "answer"})
	erased, err := history.Rewrite(reply, history.Forgotten{UntilMs: 1})
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		data []byte
		want archive.Kind
	}{
		"an opening":        {encode(frame.RoleLabel), archive.Aside},
		"an acknowledgment": {encode(frame.RolePosition), archive.Change},
		"a reply":           {reply, archive.Message},
		"an erased reply":   {erased, archive.Change},
		"a closing update":  {encode(frame.RoleClose, frame.Message{Edit: &frame.Edit{Action: frame.MessageUpdate}}), archive.Change},
	} {
		if got := kindOf(c.data); got != c.want {
			t.Errorf("%s has the kind %d, want %d", name, got, c.want)
		}
	}
	if !entryOf(history.Stored{Data: erased}).Aside {
		t.Error("a bare receipt replaces the newest message")
	}
	if purged, _ := history.Rewrite(reply, history.Forgotten{UntilMs: 1, Purge: true}); purged != nil {
		t.Error("a receipt outlives its app")
	}
}
