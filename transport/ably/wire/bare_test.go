package wire

import (
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"innkeeper/channel/annotations"
	"innkeeper/channel/frame"
	"innkeeper/transport/errcode"
)

// Some SDKs send objects and arrays as they are and leave it to the server to make JSON text of them: in messages, presence
// and annotations, and in msgpack with values that JSON lacks.
func TestBareObjectsBecomeJSON(t *testing.T) {
	at := time.Date(2024, 2, 29, 12, 30, 0, 5_000_000, time.UTC)
	for _, c := range []struct {
		name string
		data any
		want string
	}{
		{"object", map[string]any{"a": 1}, `{"a":1}`},
		{"empty object", map[string]any{}, `{}`},
		{"array", []any{1, "x", nil, true, 1.5}, `[1,"x",null,true,1.5]`},
		{"empty array", []any{}, `[]`},
		{"unsigned above int64", []any{uint64(1<<64 - 1)}, `[18446744073709551615]`},
		{"float32", []any{float32(0.1)}, `[0.1]`},
		{"whole float64", []any{float64(3)}, `[3]`},
		{"binary inside", map[string]any{"b": []byte{0, 255}}, `{"b":"AP8="}`},
		{"time inside", map[string]any{"at": at}, `{"at":"2024-02-29T12:30:00.005Z"}`},
		{"time without fraction", []any{at.Truncate(time.Second)}, `["2024-02-29T12:30:00Z"]`},
		{"keys that are no text", map[any]any{int8(-1): 1}, `{"-1":1}`},
		{"a float as key", map[any]any{1.5: 1}, `{"1.5":1}`},
		{"a large key", map[any]any{uint64(1<<64 - 1): 1}, `{"18446744073709551615":1}`},
		{"a boolean as key", map[any]any{true: 1}, `{"true":1}`},
		{"null as key", map[any]any{nil: 1}, `{"null":1}`},
		{"time before 1970", []any{time.Date(1950, 1, 1, 0, 0, 0, 0, time.UTC)}, `["1950-01-01T00:00:00Z"]`},
	} {
		one := map[string]any{"data": c.data, "clientId": "c", "type": "a", "messageSerial": "s"}
		enter := map[string]any{"data": c.data, "clientId": "c", "action": 2}
		b, err := msgpack.Marshal(map[string]any{"messages": []any{one}, "annotations": []any{one}, "presence": []any{enter}})
		must(t, err)
		pm := mustDecode(t, MsgPack, b)
		messages, _, bad := Canonical(pm.Messages)
		if bad != nil {
			t.Errorf("%s: message: %v", c.name, bad)
			continue
		}
		annotations, _, bad := CanonicalAnnotations(pm.Annotations)
		if bad != nil {
			t.Errorf("%s: annotation: %v", c.name, bad)
			continue
		}
		members, bad := CanonicalPresence(pm.Presence, "conn")
		if bad != nil {
			t.Errorf("%s: presence: %v", c.name, bad)
			continue
		}
		member := frame.Message{Kind: members[0].Kind, Data: members[0].Data, Encoding: members[0].Encoding}
		for what, m := range map[string]frame.Message{"message": messages[0], "annotation": annotations[0], "presence": member} {
			if m.Kind != frame.StringData || string(m.Data) != c.want || m.Encoding != "json" {
				t.Errorf("%s: %s has data %s, encoding %q; want %s", c.name, what, m.Data, m.Encoding, c.want)
			}
		}
	}
}

func TestValuesThatJSONLacks(t *testing.T) {
	for name, data := range map[string]string{
		"unknown extension":         "\x91\xd4\x05\x00",
		"timestamp of a wrong size": "\x91\xd5\xff\x00\x00",
		"year above 9999":           "\x91\xc7\x0c\xff\x00\x00\x00\x00\x7f\xff\xff\xff\xff\xff\xff\xff",
		"an extension as data":      "\xd6\xff\x00\x00\x00\x00",
		"an array as key":           "\x81\x90\x01",
		"infinity":                  "\x91\xca\x7f\x80\x00\x00",
	} {
		pm := mustDecode(t, MsgPack, []byte("\x81\xa8messages\x91\x81\xa4data"+data))
		if _, _, err := Canonical(pm.Messages); err == nil || err.Code != errcode.BadData {
			t.Errorf("%s: %v, want 40013", name, err)
		}
	}
}

func TestAnnotationTypes(t *testing.T) {
	for _, c := range []struct {
		typ, method string
		ok          bool
	}{
		{"likes:total.v1", annotations.TotalV1, true},
		{"com.example:likes:flag.v1", "", false},
		{"com.ably.reactions", "", true},
		{"receipts", "", true},
		{"com.example:receipts", "", true},
		{"total.v1", "", true},
		{"", "", false},
		{":total.v1", "", false},
		{"likes:total", "", false},
		{"likes:total.v2", "", false},
		{"likes:average.v1", "", false},
	} {
		in := []Message{{Type: c.typ, MessageSerial: "s"}}
		_, _, err := CanonicalAnnotations(in)
		if (err == nil) != c.ok || err != nil && err.Code != errcode.BadParamValue {
			t.Errorf("%q: %v, want it accepted: %v", c.typ, err, c.ok)
		}
		if got := annotations.Method(c.typ); c.ok && got != c.method {
			t.Errorf("%q is counted by %q, want %q", c.typ, got, c.method)
		}
	}
}

// An annotation that no summary counts changes none, so subscribers of messages hear nothing.
func TestNoSummaryOfPlainAnnotations(t *testing.T) {
	note := func(typ string) frame.Message {
		return frame.Message{Edit: &frame.Edit{Action: frame.Annotate, Serial: "s", Type: typ, Summary: []byte("{}")}}
	}
	d := &frame.Delivery{ID: "x", Messages: []frame.Message{note("com.ably.reactions")}}
	if got := annotations.Summaries(d); len(got.Messages) != 0 {
		t.Errorf("%d summaries", len(got.Messages))
	}
	d.Messages = append(d.Messages, note("likes:total.v1"))
	if got := annotations.Summaries(d); len(got.Messages) != 1 {
		t.Errorf("%d summaries, want 1", len(got.Messages))
	}
}
