package wire

import (
	"reflect"
	"strings"
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/transport/errcode"
)

func TestCanonicalData(t *testing.T) {
	for _, c := range []struct {
		name string
		in   Message
		want frame.Message
	}{
		{"nothing", Message{}, frame.Message{}},
		{"string", Message{Shape: ShapeString, Data: []byte("x")}, frame.Message{Kind: frame.StringData, Data: []byte("x")}},
		{"empty string", Message{Shape: ShapeString, Data: []byte{}}, frame.Message{Kind: frame.StringData, Data: []byte{}}},
		{"binary", Message{Shape: ShapeBinary, Data: []byte{255}}, frame.Message{Kind: frame.BinaryData, Data: []byte{255}}},
		{"empty binary", Message{Shape: ShapeString, Data: []byte{}, Encoding: "base64"}, frame.Message{Kind: frame.BinaryData, Data: []byte{}}},
		{"base64", Message{Shape: ShapeString, Data: []byte("AAH+/w=="), Encoding: "base64"}, frame.Message{Kind: frame.BinaryData, Data: []byte{0, 1, 254, 255}}},
		{"base64 without padding", Message{Shape: ShapeString, Data: []byte("AAH+/w"), Encoding: "base64"}, frame.Message{Kind: frame.BinaryData, Data: []byte{0, 1, 254, 255}}},
		{"base64 with line breaks", Message{Shape: ShapeString, Data: []byte("AAH+\r\n/w==\n"), Encoding: "base64"}, frame.Message{Kind: frame.BinaryData, Data: []byte{0, 1, 254, 255}}},
		{"base64 with a line break, without padding", Message{Shape: ShapeString, Data: []byte("AAH+/w\n"), Encoding: "base64"}, frame.Message{Kind: frame.BinaryData, Data: []byte{0, 1, 254, 255}}},
		{"base64 outside of others", Message{Shape: ShapeString, Data: []byte("eA=="), Encoding: "json/utf-8/cipher+aes-128-cbc/base64"}, frame.Message{Kind: frame.BinaryData, Data: []byte("x"), Encoding: "json/utf-8/cipher+aes-128-cbc"}},
		{"base64 in msgpack", Message{Shape: ShapeBinary, Data: []byte("eA=="), Encoding: "base64"}, frame.Message{Kind: frame.BinaryData, Data: []byte("x")}},
		{"base64 inside of others", Message{Shape: ShapeString, Data: []byte("eA=="), Encoding: "base64/utf-8"}, frame.Message{Kind: frame.StringData, Data: []byte("eA=="), Encoding: "base64/utf-8"}},
		{"json text", Message{Shape: ShapeString, Data: []byte(`{}`), Encoding: "json"}, frame.Message{Kind: frame.StringData, Data: []byte(`{}`), Encoding: "json"}},
		{"an object that says it is JSON", Message{Shape: ShapeJSON, Data: []byte(`{"a":1}`), Encoding: "json"}, frame.Message{Kind: frame.StringData, Data: []byte(`{"a":1}`), Encoding: "json"}},
		{"bare json", Message{Shape: ShapeJSON, Data: []byte(`{"a":1}`)}, frame.Message{Kind: frame.StringData, Data: []byte(`{"a":1}`), Encoding: "json"}},
	} {
		got, _, err := Canonical([]Message{c.in})
		if err != nil || !reflect.DeepEqual(got[0], c.want) {
			t.Errorf("%s: %+v, %v; want %+v", c.name, got, err, c.want)
		}
	}
	for _, bad := range []Message{
		{Shape: ShapeString, Data: []byte("eA="), Encoding: "base64"},
		{Shape: ShapeString, Data: []byte("eA== "), Encoding: "base64"},
		{Shape: ShapeString, Data: []byte("ä"), Encoding: "utf-8/base64"},
		{Shape: ShapeJSON, Data: []byte("{}"), Encoding: "utf-8"},
		{Shape: ShapeJSON, Data: []byte("{}"), Encoding: "base64"},
		{Shape: ShapeScalar, Data: []byte("5")},
		{Encoding: strings.Repeat("x", 1000)},
	} {
		if _, _, err := Canonical([]Message{bad}); err == nil || err.Code != errcode.BadData {
			t.Errorf("%+v: %v, want code 40013", bad, err)
		}
	}
}

func TestCanonicalIDs(t *testing.T) {
	for _, c := range []struct {
		ids  []string
		base string
		left []string // ids that stay in the messages
		code int
	}{
		{[]string{""}, "", []string{""}, 0},
		{[]string{"", ""}, "", []string{"", ""}, 0},
		{[]string{"any"}, "any", []string{"any"}, 0},
		{[]string{"any:1"}, "any:1", []string{"any:1"}, 0},
		{[]string{"b:0"}, "b", []string{""}, 0},
		{[]string{":0"}, ":0", []string{":0"}, 0},
		{[]string{"b:0", "b:1", "b:2"}, "b", []string{"", "", ""}, 0},
		{[]string{"b:c:0", "b:c:1"}, "b:c", []string{"", ""}, 0},
		{[]string{"b:0", "b:2"}, "", nil, 40031},
		{[]string{"b:1", "b:2"}, "", nil, 40031},
		{[]string{"b:0", "c:1"}, "", nil, 40031},
		{[]string{"b:0", ""}, "", nil, 40031},
		{[]string{"", "b:1"}, "", nil, 40031},
		{[]string{"x", "y"}, "", nil, 40031},
		{[]string{"b:0", "b:01"}, "", nil, 40031},
		{[]string{strings.Repeat("x", 2000)}, "", nil, 40031},
	} {
		in := make([]Message, len(c.ids))
		for i, id := range c.ids {
			in[i].ID = id
		}
		got, base, err := Canonical(in)
		if c.code != 0 {
			if err == nil || err.Code != c.code {
				t.Errorf("%.40q: %v, want code %d", c.ids, err, c.code)
			}
			continue
		}
		var left []string
		for _, m := range got {
			left = append(left, m.ID)
		}
		if err != nil || base != c.base || !reflect.DeepEqual(left, c.left) {
			t.Errorf("%q: base %q, ids %q, %v; want %q, %q", c.ids, base, left, err, c.base, c.left)
		}
	}
}

func TestCanonicalLimits(t *testing.T) {
	m := Message{Name: "1234", ClientID: "123", Shape: ShapeString, Data: []byte("MTIzNDU="), Encoding: "base64", Extras: []byte(`{"a":1}`)}
	// 4 + 3 + 5 decoded + 7 bytes each; neither base64 nor the encoding count.
	if messages, _, err := Canonical([]Message{m, m}); err != nil || frame.Size(messages) != 38 {
		t.Errorf("%d bytes, %v; want 38", frame.Size(messages), err)
	}
	if _, _, err := Canonical(make([]Message, MaxMessages+1)); err == nil || err.Code != errcode.TooManyMessages {
		t.Errorf("one message too many: %v, want code 40034", err)
	}
	_, _, err := Canonical([]Message{{}, {Err: errcode.Errorf(errcode.BadExtras, "fault")}})
	if err == nil || err.Message != "message 1: fault" {
		t.Errorf("the fault of message 1 is told as %v", err)
	}
}
