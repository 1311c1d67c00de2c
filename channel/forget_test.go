package channel

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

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

// TestDeletedMessagesStayDeleted: also when the messages of the client are deleted that deleted them, and nothing of that client is left.
func TestDeletedMessagesStayDeleted(t *testing.T) {
	for _, with := range []frame.Message{{}, {Kind: frame.StringData}, {Kind: frame.StringData, Encoding: "json", Data: []byte(`{"why":"moderator"}`), Extras: []byte(`{"userClaim":"moderator"}`)}} {
		synctest.Test(t, func(t *testing.T) {
			disk := NewMemoryArchive(0)
			h := shelf(t, disk)
			first := h.put("1", frame.Message{Name: "chat", ClientID: "bob", Kind: frame.StringData, Data: []byte("hello")}).Serial
			change := func(id string, m frame.Message, action frame.Action) {
				m.Edit = &frame.Edit{Action: action, Serial: first + ":000", By: "moderator", Description: "moderator", Metadata: []byte(`{"by":"moderator"}`)}
				if p := h.put(id, m); p == nil || p.Refusal != frame.Accepted {
					t.Fatalf("%+v", p)
				}
			}
			change("2", frame.Message{Kind: frame.StringData, Data: []byte("moderator")}, frame.MessageUpdate)
			change("3", with, frame.MessageDelete)
			f := Forgotten{App: "app", ClientID: "moderator", UntilMs: time.Now().UnixMilli()}
			h.Forget(f)
			disk.Forget(&f)
			synctest.Wait()
			for _, where := range []string{"memory", "disk"} {
				for _, raw := range []bool{false, true} {
					r := h.past(frame.History{Raw: raw})
					if n := len(r.Deliveries); n != 1 && !raw || n != 2 && raw {
						t.Fatalf("%s, raw %v: %+v", where, raw, r)
					}
					m := r.Deliveries[len(r.Deliveries)-1].Messages[0]
					if m.Edit == nil || m.Edit.Action != frame.MessageDelete || m.Name != "chat" || m.ClientID != "bob" || strings.Contains(string(m.Data), "hello") {
						t.Errorf("%s, raw %v: the message is %+v, want it deleted", where, raw, m)
					}
					if strings.Contains(string(frame.AppendToGateway(nil, r)), "moderator") {
						t.Errorf("%s, raw %v: there is something left of the client: %+v %+v", where, raw, m, m.Edit)
					}
				}
				time.Sleep(time.Hour) // it has left the memory
			}
		})
	}
}
