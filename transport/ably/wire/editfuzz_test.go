package wire

import (
	"bytes"
	"encoding/json"
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/transport/errcode"
)

// Whatever is taken as a change, annotations or a batch can be written in both formats, and is within its bounds.
func FuzzBodies(f *testing.F) {
	for _, body := range []string{
		`{"action":1,"serial":"s:000","name":"n","data":{"a":1},"version":{"clientId":"c","description":"d","metadata":{"k":"v"}}}`,
		`{"action":5,"serial":"s:000","data":"aGk=","encoding":"base64","extras":{"delta":{"from":"x"},"ephemeral":true}}`,
		`[{"type":"a:multiple.v1","name":"n","count":3,"clientId":"c","data":"x"},{"action":1,"type":"a:flag.v1","messageSerial":"s"}]`,
		`[{"channels":["a","b"],"messages":[{"id":"x:0"},{"id":"x:1"}]},{"channels":"c","messages":{"data":null}}]`,
		`{"channels":[],"messages":[[]]}`,
	} {
		f.Add([]byte(body), false)
	}
	f.Add(AppendMessages(nil, MsgPack, frame.Message{ID: "x", Kind: frame.BinaryData, Data: []byte{1}}), true)
	f.Fuzz(func(t *testing.T, body []byte, binary bool) {
		format := JSON
		if binary {
			format = MsgPack
		}
		show := func(messages []frame.Message, err *errcode.Error) {
			if err != nil {
				return
			}
			d := &frame.Delivery{Name: "c", Serial: "s", ID: "id", Messages: messages}
			for _, to := range []Format{JSON, MsgPack} {
				encoded := AppendMessage(nil, to, "c", frame.Full(d))
				if frame.Annotations(d) {
					encoded = AppendAnnotations(nil, to, "c", d)
				}
				if to == JSON && !json.Valid(encoded) {
					t.Fatalf("%q gives %q", body, encoded)
				}
				if _, err := Decode(to, encoded); err != nil && len(encoded) < MaxFrameBytes {
					t.Fatalf("%q gives %q: %v", body, encoded, err)
				}
			}
			frame.EchoUnwanted(messages)
			frame.Ephemeral(messages)
			for i := range messages {
				if extras := frame.WithDelta(messages[i].Extras, "x"); !json.Valid(extras) || !bytes.Contains(extras, []byte(`"delta"`)) {
					t.Fatalf("extras %s", extras)
				}
			}
		}
		if in, _, err := DecodeMessages(format, body); err == nil {
			out, _, err := Canonical(in)
			show(out, err)
		}
		if in, _, err := DecodeAnnotations(format, body, "s"); err == nil {
			out, _, err := CanonicalAnnotations(in)
			show(out, err)
		}
		specs, _, err := DecodeBatch(format, body)
		if err == nil && len(specs) > BatchSpecsMax {
			t.Fatalf("%d specs", len(specs))
		}
		mentions := 0
		for i := range specs {
			mentions += len(specs[i].Channels)
			if mentions > BatchMentionsMax+1 || len(specs[i].Messages) > MaxMessages {
				t.Fatalf("%d channels, %d messages", mentions, len(specs[i].Messages))
			}
		}
	})
}
