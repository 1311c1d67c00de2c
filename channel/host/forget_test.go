package host

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
)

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
			f := channel.Forgotten{App: "app", ClientID: "moderator", UntilMs: time.Now().UnixMilli()}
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
