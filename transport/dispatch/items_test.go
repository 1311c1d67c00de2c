package dispatch

import (
	"reflect"
	"strings"
	"testing"

	"github.com/vmihailenco/msgpack/v5"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
)

func TestChangesAreToldWithAllOfTheirMessage(t *testing.T) {
	edit := func(action frame.Action) *frame.Edit {
		return &frame.Edit{Action: action, Serial: "s1:000", CreatedMs: 1, Version: "s2:000", VersionMs: 2, Type: "r:total.v1"}
	}
	text := func(s string, e *frame.Edit) frame.Message {
		return frame.Message{Name: "m", Kind: frame.StringData, Data: []byte(s), Edit: e}
	}
	grown := edit(frame.MessageAppend)
	whole := text("hello!", nil)
	grown.Whole = &whole
	list := []*frame.Delivery{
		{Name: "a", Serial: "s2", Messages: []frame.Message{text("hello", edit(frame.MessageUpdate))}},
		{Name: "a", Serial: "s3", Messages: []frame.Message{text("!", grown)}},
		{Name: "a", Serial: "s4", Messages: []frame.Message{text("", edit(frame.Annotate))}},
	}
	items := itemsOf(&Rule{Source: SourceChannelMessage}, "site", list, "")
	if len(items) != 2 {
		t.Fatalf("%d items", len(items))
	}
	for i, want := range []string{`"data":"hello"`, `"data":"hello!"`} {
		if got := string(items[i].Data); !strings.Contains(got, want) || !strings.Contains(got, `"action":1`) || !strings.Contains(got, `"serial":"s1:000"`) {
			t.Errorf("%s lacks %s", got, want)
		}
	}
}

// TestPlainHeadersTellChangesApart has a header of what was done, and to which message.
func TestPlainHeadersTellChangesApart(t *testing.T) {
	edit := func(action frame.Action) *frame.Edit {
		return &frame.Edit{Action: action, Serial: "s1:001", CreatedMs: 1, Version: "s2:000", VersionMs: 2}
	}
	whole := frame.Message{Kind: frame.StringData, Data: []byte("hello!")}
	grown := edit(frame.MessageAppend)
	grown.Whole = &whole
	r := Rule{Source: SourceChannelMessage, Ably: AblyForm{Single: true, Plain: true}}
	for _, c := range []struct {
		index                            int
		message                          frame.Message
		action, serial, version, payload string
	}{
		{1, frame.Message{Kind: frame.StringData, Data: []byte("hello")}, "0", "s2:001", "", "hello"},
		{0, frame.Message{Edit: edit(frame.MessageUpdate), Kind: frame.StringData, Data: []byte("bye")}, "1", "s1:001", "s2:000", "bye"},
		{0, frame.Message{Edit: edit(frame.MessageDelete)}, "2", "s1:001", "s2:000", ""},
		{0, frame.Message{Edit: grown, Kind: frame.StringData, Data: []byte("!")}, "1", "s1:001", "s2:000", "hello!"},
	} {
		d := &frame.Delivery{Name: "a", Serial: "s2", Messages: append(make([]frame.Message, c.index), c.message)}
		items := itemsOf(&r, "here", []*frame.Delivery{d}, "")
		body, headers := AblyRequest(&r, "here", items[c.index:])
		if headers["X-Ably-Message-Action"] != c.action || headers["X-Ably-Message-Serial"] != c.serial || headers["X-Ably-Message-Version"] != c.version || string(body) != c.payload {
			t.Errorf("%q with %v, want action %s, serial %s, version %q and %q", body, headers, c.action, c.serial, c.version, c.payload)
		}
	}
}

// TestMsgpackCarriesBinaryData has a rule's requests in msgpack: binary data is binary there, in a batch and in an envelope.
func TestMsgpackCarriesBinaryData(t *testing.T) {
	list := []*frame.Delivery{{Name: "a", Serial: "s", TimeMs: 5, Messages: []frame.Message{{Kind: frame.BinaryData, Data: []byte{0, 0xff}}}}}
	for _, single := range []bool{false, true} {
		r := Rule{ID: "all", App: "demo", Source: SourceChannelMessage, Ably: AblyForm{Single: single, Encoding: wire.MsgPack}}
		body, headers := AblyRequest(&r, "here", itemsOf(&r, "here", list, ""))
		type message struct {
			Data     any    `msgpack:"data"`
			Encoding string `msgpack:"encoding"`
		}
		var b struct {
			Items []struct {
				Timestamp int64 `msgpack:"timestamp"`
				Data      struct {
					Messages []message `msgpack:"messages"`
				} `msgpack:"data"`
			} `msgpack:"items"`
			Timestamp int64     `msgpack:"timestamp"`
			Messages  []message `msgpack:"messages"`
		}
		if err := msgpack.Unmarshal(body, &b); err != nil {
			t.Fatalf("%x: %v", body, err)
		}
		if !single {
			b.Timestamp, b.Messages = b.Items[0].Timestamp, b.Items[0].Data.Messages
		}
		want := []message{{Data: []byte{0, 0xff}}}
		if headers["Content-Type"] != "application/x-msgpack" || b.Timestamp != 5 || !reflect.DeepEqual(b.Messages, want) {
			t.Errorf("single %v: %v with %v", single, b, headers)
		}
	}
}

func TestSkippedByRule(t *testing.T) {
	for extras, want := range map[string]bool{
		`{"privileged":{"skipRule":"*"}}`: true, `{"privileged":{"skipRule":"all"}}`: true, `{"privileged":{"skipRule":["x","all"]}}`: true,
		`{"privileged":{"skipRule":["x"]}}`: false, `{"headers":{"skipRule":"*"}}`: false, `{"skipRule`: false, ``: false,
		// What is not seen as a privilege, and so not refused, does not work as one.
		`{"Privileged":{"skipRule":"*"}}`: false, `{"privileged":{"SkipRule":"*","x":"skipRule"}}`: false, `{"privileged":"skipRule"}`: false,
		`{"privileged":{"skipRule":"*"},"privileged":null}`: false,
	} {
		if got := skipsRule([]byte(extras), "all"); got != want {
			t.Errorf("%s: %v", extras, got)
		}
	}
}
