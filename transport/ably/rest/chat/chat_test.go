package chat

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

func asJSON(t testing.TB, v any) string {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// Anything may be published on the channel of a room. What is not of the expected type is read as empty.
func TestReadsWhateverStandsOnTheChannel(t *testing.T) {
	deep := strings.Repeat(`{"a":`, 40) + "1" + strings.Repeat("}", 40)
	for _, c := range []struct{ encoding, data, extras, text, metadata, headers, claim string }{
		{"json", `{"text":"a","metadata":{"b":1}}`, `{"headers":{"c":true},"userClaim":"x"}`, "a", `{"b":1}`, `{"c":true}`, "x"},
		{"json", `{"text":5,"metadata":[1]}`, `{"headers":"x","userClaim":{}}`, "", `{}`, `{}`, ""},
		{"json", `{"text":"a","metadata":` + deep + `}`, `{"headers":` + deep + `}`, "a", `{}`, `{}`, ""},
		{"json", `[1`, ``, "", `{}`, `{}`, ""},
		{"json", `null`, `{}`, "", `{}`, `{}`, ""},
		{"json/utf-8/cipher+aes-256-cbc", `{"text":"a"}`, ``, "", `{}`, `{}`, ""},
		{"", `{"text":"a"}`, ``, "", `{}`, `{}`, ""},
	} {
		d := &frame.Delivery{Serial: "01726585978590-001@s", TimeMs: 7, Messages: []frame.Message{{
			Name: MessageName, ClientID: "alice", Kind: frame.StringData, Encoding: c.encoding, Data: []byte(c.data), Extras: []byte(c.extras),
		}}}
		m := Read(d, 0)
		if m.Text != c.text || string(m.Metadata) != c.metadata || string(m.Headers) != c.headers || m.UserClaim != c.claim {
			t.Errorf("%.60s is read as %s", c.data, asJSON(t, m))
		}
		if m.Serial != "01726585978590-001@s:000" || m.Timestamp != 7 || m.Action != "message.create" || m.Version.Serial != m.Serial {
			t.Errorf("a new message is read as %s", asJSON(t, m))
		}
	}
}

func TestRequestsBecomeMessages(t *testing.T) {
	m, err := Send([]byte(`{"text":"<b>&amp;","metadata":{"a":1.50},"headers":{"n":null}}`))
	if err != nil || string(m.Data) != `{"text":"<b>&amp;","metadata":{"a":1.50}}` || string(m.Extras) != `{"headers":{"n":null}}` || m.Name != MessageName {
		t.Errorf("sent as %s %s, %v", m.Data, m.Extras, err)
	}
	m, err = Update([]byte(`{"message":{"text":""},"description":"d","metadata":{"k":"v"}}`), "s")
	if err != nil || m.Action != wire.MessageUpdate || m.Serial != "s" || string(m.Data) != `{"text":"","metadata":{}}` || m.Description != "d" || string(m.Metadata) != `{"k":"v"}` {
		t.Errorf("updated as %+v, %v", m, err)
	}
	m, err = Delete(nil, "s")
	if err != nil || m.Action != wire.MessageDelete || string(m.Data) != `{}` || string(m.Extras) != `{"headers":{}}` {
		t.Errorf("deleted as %+v, %v", m, err)
	}
	m, err = React([]byte(`{"type":"multiple","name":"x","count":3}`), "s")
	if err != nil || m.Type != "reaction:multiple.v1" || m.Count != 3 || m.MessageSerial != "s" || m.Action != 0 {
		t.Errorf("reacted as %+v, %v", m, err)
	}
	m, err = Unreact(url.Values{"type": {"unique"}}, "s")
	if err != nil || m.Type != "reaction:unique.v1" || m.Action != 1 {
		t.Errorf("removed as %+v, %v", m, err)
	}
	// A backend says for whom it does these.
	for what, by := range map[string]func() (wire.Message, *errcode.Error){
		"sent": func() (wire.Message, *errcode.Error) { return Send([]byte(`{"text":"a","clientId":"ada"}`)) },
		"updated": func() (wire.Message, *errcode.Error) {
			return Update([]byte(`{"message":{"text":"a"},"clientId":"ada"}`), "s")
		},
		"deleted": func() (wire.Message, *errcode.Error) { return Delete([]byte(`{"clientId":"ada"}`), "s") },
		"reacted": func() (wire.Message, *errcode.Error) {
			return React([]byte(`{"type":"unique","name":"x","clientId":"ada"}`), "s")
		},
		"unreacted": func() (wire.Message, *errcode.Error) {
			return Unreact(url.Values{"type": {"unique"}, "clientId": {"ada"}}, "s")
		},
	} {
		if m, err := by(); err != nil || m.ClientID+m.By != "ada" {
			t.Errorf("%s by %q and %q, %v", what, m.ClientID, m.By, err)
		}
	}
	for _, body := range []string{`{"text":"a","clientId":5}`, ``, `[]`, `"x"`, `{"text":null}`, `{"text":"a","headers":{"b":[]}}`, `{"text":"a","metadata":[]}`} {
		if _, err := Send([]byte(body)); err == nil || err.Code != errcode.BadBody {
			t.Errorf("%s: %v", body, err)
		}
	}
}

// FuzzRequests looks for bodies that are taken and then cannot be read back.
func FuzzRequests(f *testing.F) {
	f.Add([]byte(`{"text":"a","metadata":{"b":[1]},"headers":{"c":"\ud800"}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		m, err := Send(body)
		if err != nil {
			return
		}
		list, _, err := wire.Canonical([]wire.Message{m})
		if err != nil {
			t.Fatalf("%q was taken and is refused: %v", body, err)
		}
		reply := asJSON(t, Read(&frame.Delivery{Serial: "s", Messages: list}, 0))
		if _, err := wire.DocumentJSON(wire.MsgPack, wire.AppendDocument(nil, wire.MsgPack, []byte(reply))); err != nil {
			t.Fatalf("%q is read as %s, which clients cannot: %v", body, reply, err)
		}
	})
}
