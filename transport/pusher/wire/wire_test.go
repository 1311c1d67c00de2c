package wire

import (
	"bytes"
	"encoding/json"
	"testing"
	"unicode/utf8"

	"innkeeper/channel/frame"
	"innkeeper/transport/auth"
)

func TestSocketIDsConvertBack(t *testing.T) {
	ids := []string{"AAAAAAAAAAAA", "____________"}
	for range 100 {
		ids = append(ids, auth.NewConnectionID())
	}
	for _, id := range ids {
		if back, err := ConnectionID(SocketID(id)); back != id || err != nil {
			t.Errorf("%s became %s, and then %q, %v", id, SocketID(id), back, err)
		}
	}
}

//fuzz:preauth
func FuzzDecode(f *testing.F) {
	f.Add(`{"event":"pusher:subscribe","data":{"channel":"a","auth":"","channel_data":null}}`)
	f.Add(`{"event":"pusher:signin","data":"{\"user_data\":\"{}\"}"}`)
	f.Add(`{"user_id":7,"id":"7","user_info":{"a":` + "\n" + `1},"watchlist":[1,"2"]}`)
	f.Add("12.34")
	f.Fuzz(func(t *testing.T, text string) {
		ConnectionID(text)
		if m, err := Decode([]byte(text)); err == nil {
			m.Request()
			data, _ := Text(m.Data)
			if message := NewMessage(m.Event, data); !utf8.Valid(message.Data) {
				t.Fatalf("%q yields invalid text", text)
			}
		}
		for _, parse := range []func(string) (User, error){ParseChannelData, ParseUserData} {
			if u, err := parse(text); err == nil {
				checkMember(t, u.Member())
			}
		}
	})
}

// FuzzEncode checks that no text, from whichever protocol, breaks out of its place in a message.
func FuzzEncode(f *testing.F) {
	f.Add(`App\Event`, "a\n\"\x00\u2028é\xff")
	f.Add("\"", `1},"admin":{`)
	f.Add("ann", "{\"a\":\n\"\\\"\"}")
	f.Fuzz(func(t *testing.T, name, data string) {
		if got := dataOf(t, AppendClientEvent(nil, name, name, []byte(data), name, Types{})); got != string([]rune(data)) {
			t.Fatalf("data %q arrives as %q", data, got)
		}
		checkMember(t, frame.Member{ClientID: name, Kind: frame.StringData, Encoding: "json", Data: []byte(data)})
	})
}

func checkMember(t *testing.T, m frame.Member) {
	var list struct {
		Presence struct{ Hash map[string]json.RawMessage }
	}
	data := dataOf(t, AppendPresenceSubscribed(nil, "presence-a", []frame.Member{m}))
	if err := json.Unmarshal([]byte(data), &list); err != nil || len(list.Presence.Hash) != 1 || list.Presence.Hash[string([]rune(m.ClientID))] == nil {
		t.Fatalf("the member list is %s: %v", data, err)
	}
	if data := dataOf(t, AppendMemberAdded(nil, "presence-a", &m)); !json.Valid([]byte(data)) {
		t.Fatalf("member_added has the data %s", data)
	}
}

func dataOf(t *testing.T, line []byte) string {
	var m struct{ Data string }
	if err := json.Unmarshal(line, &m); err != nil || !utf8.Valid(line) || bytes.IndexByte(line, '\n') != len(line)-1 {
		t.Fatalf("%q is not one line of JSON: %v", line, err)
	}
	return m.Data
}
