package channel

import (
	"strings"
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/channel/history"
	"innkeeper/channel/serial"
)

// TestOneOfManyAnnotationsIsDeleted: the others of its publish stay and count, for who comes back, on disk and at the next owner. So they do
// where an earlier version has deleted it, which left a message without an Edit.
func TestOneOfManyAnnotationsIsDeleted(t *testing.T) {
	for _, clients := range [][]string{{"bob", "ann"}, {"ann", "bob"}} {
		st := watched(t, mutable)
		first, _ := st.publish(frame.Publish{ID: "first", Messages: []frame.Message{text("x", nil)}})
		about := first.Serial + ":000"
		var notes []frame.Message
		for _, client := range clients {
			notes = append(notes, frame.Message{ClientID: client, Edit: &frame.Edit{Action: frame.Annotate, Serial: about, Type: "like:flag.v1"}})
		}
		st.publish(frame.Publish{ID: "notes", Messages: notes})
		check := func(where string, st *stand) {
			t.Helper()
			if r := st.recall(frame.History{After: first.Serial, Raw: true}); len(r.Deliveries) != 1 || len(r.Deliveries[0].Messages) != 2 {
				t.Errorf("%v, %s: the past is %+v", clients, where, r)
			}
			if r := st.lookup(frame.LookupAnnotations, about); len(r.Deliveries) != 1 || r.Deliveries[0].Messages[0].ClientID != "bob" {
				t.Errorf("%v, %s: the annotations are %+v, want bob's", clients, where, r.Deliveries)
			}
			s := string(st.lookup(frame.LookupMessage, about).Deliveries[0].Messages[0].Edit.Summary)
			if !strings.Contains(s, "bob") || strings.Contains(s, "ann") {
				t.Errorf("%v, %s: the summary is %s, want bob's alone", clients, where, s)
			}
		}
		f := Forgotten{App: "app", ClientID: "ann", UntilMs: st.now.UnixMs}
		st.s.Step(st.now, Input{Kind: InForget, Forget: &f}, nil)
		check("in memory", st)

		left := *st.entries()[1].Delivery
		left.Messages = append([]frame.Message(nil), left.Messages...)
		for i := range left.Messages {
			if left.Messages[i].ClientID == "" {
				left.Messages[i] = frame.Message{}
			}
		}
		data := frame.AppendToGateway(nil, &left)
		if same, err := history.Rewrite(data, f); err != nil || string(same) != string(data) {
			t.Errorf("%v: deleted again, %q is %q %v", clients, data, same, err)
		}
		if s, err := history.Reencode(data); err != nil || len(s.Of) != 1 || s.Of[0] != serial.Parse(first.Serial) {
			t.Errorf("%v: read from disk it is %+v %v", clients, s, err)
		}
		copy := newFollower(mutable, Stamp{})
		copy.add(&frame.CopyPart{App: "app", Name: "room", Deliveries: []*frame.Delivery{st.entries()[0].Delivery, &left}}, mutable, st.now.Since, st.now.UnixMs)
		next := newStand(t, mutable)
		next.now = st.now
		next.s.Adopt(&copy.Replica, false)
		check("at the next owner", next)
	}
}

// TestLateChangeRestoresNothing: a change that was published before its owner knew of a deletion has all of the deleted message.
func TestLateChangeRestoresNothing(t *testing.T) {
	for _, client := range []string{"", "ann"} {
		st := watched(t, mutable)
		deleted, _ := st.publish(frame.Publish{ID: "deleted", Messages: []frame.Message{{ClientID: "ann", Kind: frame.StringData, Data: []byte("a")}}})
		f := Forgotten{App: "app", ClientID: client, UntilMs: st.now.UnixMs}
		st.after(mutable.Retention / 2)
		st.edit("late", text("b", &frame.Edit{Action: frame.MessageAppend, Serial: deleted.Serial + ":000"}))
		kept, _ := st.publish(frame.Publish{ID: "kept", Messages: []frame.Message{{ClientID: "ann", Kind: frame.StringData, Data: []byte("c")}}})
		st.edit("change", text("d", &frame.Edit{Action: frame.MessageAppend, Serial: kept.Serial + ":000"}))
		st.s.Step(st.now, Input{Kind: InForget, Forget: &f}, nil)
		if got := texts(st.recall(frame.History{Raw: true})); got != "c d" {
			t.Errorf("client %q: %q is left, want %q", client, got, "c d")
		}
	}
}
