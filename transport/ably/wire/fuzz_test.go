package wire

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/vmihailenco/msgpack/v5"

	"innkeeper/channel/frame"
	"innkeeper/transport/channelname"
	"innkeeper/transport/errcode"
)

func seedFrames(f *testing.F, format Format) {
	for name, frame := range goldenFrames {
		if !strings.HasPrefix(name, "rest_") {
			f.Add(frame(format))
		}
	}
}

//fuzz:preauth
func FuzzDecodeJSON(f *testing.F) {
	seedFrames(f, JSON)
	f.Fuzz(func(t *testing.T, b []byte) {
		pm, err := Decode(JSON, b)
		valid := json.Valid(b) && utf8.Valid(b)
		if err == nil {
			if !valid {
				t.Fatalf("took what is not JSON: %q", b)
			}
			checkDecoded(t, pm)
			return
		}
		var info *errcode.Error
		if !errors.As(err, &info) || info.Message == "" {
			t.Fatalf("error %v", err)
		}
		object := bytes.HasPrefix(bytes.TrimLeft(b, " \t\r\n"), []byte("{"))
		if valid && object && info.Code == errcode.ProtocolError && !strings.Contains(info.Message, "nested deeper") {
			t.Fatalf("refused JSON: %v\n%q", err, b)
		}
	})
}

//fuzz:preauth
func FuzzDecodeMsgpack(f *testing.F) {
	seedFrames(f, MsgPack)
	for _, data := range []string{"\x81\xcb\x7f\xf8\x00\x00\x00\x00\x00\x01\xc4\x01\xff", "\x92\xd6\xff\x00\x00\x00\x00\xc0", "\x81\x90\x01"} {
		f.Add([]byte("\x81\xa8messages\x91\x81\xa4data" + data))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		pm, err := Decode(MsgPack, b)
		if err != nil {
			var info *errcode.Error
			if !errors.As(err, &info) || info.Message == "" {
				t.Fatalf("error %v", err)
			}
			return
		}
		r := bytes.NewReader(b)
		if err := msgpack.NewDecoder(r).Skip(); err != nil || r.Len() > 0 {
			t.Fatalf("took what another decoder refuses (%v, %d bytes left): %x", err, r.Len(), b)
		}
		checkDecoded(t, pm)
	})
}

// checkDecoded puts a decoded frame through what the edge does with it.
func checkDecoded(t *testing.T, pm *ProtocolMessage) {
	if len(pm.Messages) > MaxMessages || len(pm.Params) > MaxParams {
		t.Fatalf("kept %d messages, %d params", len(pm.Messages), len(pm.Params))
	}
	for _, m := range slices.Concat(pm.Messages, pm.Presence, pm.Annotations) {
		if m.Shape == ShapeJSON && m.Err == nil && !json.Valid(m.Data) {
			t.Fatalf("data is not JSON: %q", m.Data)
		}
	}
	RequestedModes(pm.Params, pm.Flags)
	nameErr := channelname.Validate(pm.Channel)
	for _, f := range formats {
		AppendChannelError(nil, f, pm.Channel, nameErr)
	}
	checkPresence(t, pm)
	messages, base, err := Canonical(pm.Messages)
	if err != nil {
		return
	}
	for i := range messages {
		if x := messages[i].Extras; x != nil && !json.Valid(x) {
			t.Fatalf("extras are not JSON: %q", x)
		}
	}
	d := &frame.Delivery{Serial: "s", ID: base, ConnID: pm.ConnectionID, Messages: messages}
	for _, f := range formats {
		b := AppendMessage(nil, f, pm.Channel, d)
		if f == JSON && !json.Valid(b) {
			t.Fatalf("delivery is not JSON: %q", b)
		}
		again, err := Decode(f, b)
		if err != nil || len(again.Messages) != len(messages) {
			t.Fatalf("delivery cannot be read: %v\n%q", err, b)
		}
	}
}

func checkPresence(t *testing.T, pm *ProtocolMessage) {
	members, err := CanonicalPresence(pm.Presence, pm.ConnectionID)
	if err != nil {
		return
	}
	d := &frame.Delivery{Serial: "s", ID: pm.ID, ConnID: pm.ConnectionID, Presence: members}
	for _, f := range formats {
		for _, b := range [][]byte{AppendPresence(nil, f, pm.Channel, d), AppendSync(nil, f, pm.Channel, "1:", members)} {
			if f == JSON && !json.Valid(b) {
				t.Fatalf("presence is not JSON: %q", b)
			}
			again, err := Decode(f, b)
			if err != nil || len(again.Presence) != len(members) {
				t.Fatalf("presence cannot be read: %v\n%q", err, b)
			}
		}
	}
}

func FuzzParseName(f *testing.F) {
	for _, s := range []string{"foo", "[?rewind=1]foo", "[meta]x", "[filter=eA==?a=b]c", "[", ":x"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		n, err := channelname.Parse(s)
		if err != nil {
			if err.Code != errcode.BadChannelName || !utf8.ValidString(err.Message) {
				t.Fatalf("%q: %v", s, err)
			}
			return
		}
		if again, err := channelname.Parse(n.Channel()); err != nil || again.Channel() != n.Channel() || again.Params != nil {
			t.Fatalf("the channel %q of %q is no plain name: %+v, %v", n.Channel(), s, again, err)
		}
	})
}
