package wire

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"

	"innkeeper/channel/frame"
)

// These tests use vmihailenco/msgpack and encoding/json as reference implementations.

// ownTokens flattens the next value into one string per token.
func ownTokens(s source, out []string) []string {
	switch k := s.kind(); k {
	case kindMap, kindArray:
		perEntry := 1
		if k == kindMap {
			perEntry = 2 // msgpack keys are ordinary values
			s.openMap()
		} else {
			s.openArray()
		}
		out = append(out, fmt.Sprint("open ", perEntry))
		for s.more() {
			for range perEntry {
				out = ownTokens(s, out)
			}
		}
		return append(out, "close")
	case kindString:
		return append(out, fmt.Sprintf("str %x", s.str()))
	case kindBinary:
		return append(out, fmt.Sprintf("bin %x", s.bin()))
	case kindExt:
		typ, data := s.ext()
		return append(out, fmt.Sprintf("ext %d %x", typ, data))
	case kindBool:
		return append(out, fmt.Sprint(s.boolean()))
	case kindNumber:
		n := s.number()
		return append(out, fmt.Sprint(map[numberClass]any{signedInt: n.i, unsignedInt: n.u, float: n.f}[n.class]))
	}
	s.skip()
	return append(out, "<nil>")
}

// libraryTokens is ownTokens for the library. It expects input that the library's Skip accepts.
func libraryTokens(d *msgpack.Decoder, r io.Reader, out []string) []string {
	entries := func(n, perEntry int) []string {
		out = append(out, fmt.Sprint("open ", perEntry))
		for range n * perEntry {
			out = libraryTokens(d, r, out)
		}
		return append(out, "close")
	}
	switch c, _ := d.PeekCode(); {
	case msgpcode.IsFixedMap(c), c == msgpcode.Map16, c == msgpcode.Map32:
		n, _ := d.DecodeMapLen()
		return entries(n, 2)
	case msgpcode.IsFixedArray(c), c == msgpcode.Array16, c == msgpcode.Array32:
		n, _ := d.DecodeArrayLen()
		return entries(n, 1)
	case msgpcode.IsString(c):
		text, _ := d.DecodeString()
		return append(out, fmt.Sprintf("str %x", text))
	case msgpcode.IsBin(c):
		data, _ := d.DecodeBytes()
		return append(out, fmt.Sprintf("bin %x", data))
	case msgpcode.IsExt(c):
		typ, n, _ := d.DecodeExtHeader()
		data := make([]byte, n)
		io.ReadFull(r, data)
		return append(out, fmt.Sprintf("ext %d %x", typ, data))
	}
	v, _ := d.DecodeInterfaceLoose()
	return append(out, fmt.Sprint(v))
}

// msgpackDifference reports how a source disagrees with the library about b.
func msgpackDifference(s source, b []byte) error {
	own := ownTokens(s, nil)
	s.end()
	problem := s.problem()
	if problem != nil && strings.Contains(problem.Message, "nested deeper") {
		return nil // the library has no depth limit
	}
	r := bytes.NewReader(b)
	err := msgpack.NewDecoder(r).Skip()
	if valid := err == nil && r.Len() == 0; valid != (problem == nil) {
		return fmt.Errorf("%x: we report %v; the library reports %v with %d bytes left", b, problem, err, r.Len())
	}
	if problem != nil {
		return nil
	}
	r.Reset(b)
	if want := libraryTokens(msgpack.NewDecoder(r), r, nil); !slices.Equal(own, want) {
		return fmt.Errorf("%x: we read %q, the library reads %q", b, own, want)
	}
	return nil
}

func FuzzMsgpackReaderMatchesLibrary(f *testing.F) {
	seedFrames(f, MsgPack)
	for code := 0xbf; code <= 0xe0; code++ { // every sized type, complete and truncated
		for _, n := range []int{1, 2, 4, 8, 17} {
			f.Add(append([]byte{byte(code)}, []byte("\x00\x01\xff\x80\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e")[:n]...))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if err := msgpackDifference(newSource(MsgPack, b), b); err != nil {
			t.Fatal(err)
		}
	})
}

// signless is a source with a planted bug.
type signless struct{ source }

func (s signless) number() number {
	n := s.source.number()
	n.i = max(n.i, -n.i)
	return n
}

func TestMsgpackComparisonFindsPlantedBug(t *testing.T) {
	b := []byte("\x91\xff") // [-1]
	if msgpackDifference(signless{newSource(MsgPack, b)}, b) == nil {
		t.Error("a reader that drops signs matched the library")
	}
}

func FuzzWriterMatchesLibraries(f *testing.F) {
	for _, n := range []int64{0, -1, -33, 127, 128, math.MaxUint16 + 1, math.MinInt32 - 1, math.MaxInt64} {
		f.Add("quote\" \\ \u2028 \x00 é", n, uint16(n))
	}
	f.Fuzz(func(t *testing.T, text string, n int64, count uint16) {
		type document struct {
			Text string
			List []int64
		}
		want := document{strings.ToValidUTF8(text, "?"), slices.Repeat([]int64{n}, int(count)+1)}
		for format, unmarshal := range map[Format]func([]byte, any) error{JSON: json.Unmarshal, MsgPack: msgpack.Unmarshal} {
			w := writer{f: format}
			outer := w.openMap()
			w.keyStr("Text", want.Text)
			w.key("List")
			list := w.openArray()
			for _, n := range want.List {
				w.item()
				w.int(n)
			}
			w.close(list)
			var got document
			if err := unmarshal(w.end(outer), &got); err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("%v: the library reads %q and %d numbers, %v", format, got.Text, len(got.List), err)
			}
		}
	})
}

type libraryMessage struct {
	Name string `json:"name,omitempty" msgpack:"name,omitempty"`
	Data any    `json:"data,omitempty" msgpack:"data,omitempty"`
}

type libraryFrame struct {
	Action        int              `json:"action" msgpack:"action"`
	ID            string           `json:"id,omitempty" msgpack:"id,omitempty"`
	ConnectionID  string           `json:"connectionId,omitempty" msgpack:"connectionId,omitempty"`
	Channel       string           `json:"channel" msgpack:"channel"`
	ChannelSerial string           `json:"channelSerial,omitempty" msgpack:"channelSerial,omitempty"`
	MsgSerial     int64            `json:"msgSerial,omitempty" msgpack:"msgSerial,omitempty"`
	Timestamp     int64            `json:"timestamp,omitempty" msgpack:"timestamp,omitempty"`
	Messages      []libraryMessage `json:"messages" msgpack:"messages"`
}

// BenchmarkCodecAgainstLibraries decodes a publish and encodes a delivery, each with one message of 100 bytes.
func BenchmarkCodecAgainstLibraries(b *testing.B) {
	data := strings.Repeat("x", 100)
	d := &frame.Delivery{Serial: "01726585978590-001@series", ID: "xbY3mZpQ4Kcd:7", ConnID: "xbY3mZpQ4Kcd", TimeMs: 1726585978590,
		Messages: []frame.Message{{Name: "event", Kind: frame.StringData, Data: []byte(data)}}}
	delivery := libraryFrame{Action: int(ActionMessage), ID: d.ID, ConnectionID: d.ConnID, Channel: "chat:room", ChannelSerial: d.Serial,
		Timestamp: d.TimeMs, Messages: []libraryMessage{{"event", data}}}
	for _, f := range formats {
		marshal, unmarshal := json.Marshal, json.Unmarshal
		if f == MsgPack {
			marshal, unmarshal = msgpack.Marshal, msgpack.Unmarshal
		}
		publish := AppendPublish(nil, f, "chat:room", 7, nil, d.Messages...)
		var buf []byte
		run := func(name string, op func() error) {
			b.Run(f.String()+"/"+name, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if err := op(); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
		run("decode/own", func() error { _, err := Decode(f, publish); return err })
		run("decode/library", func() error { return unmarshal(publish, new(libraryFrame)) })
		run("encode/own", func() error { buf = AppendMessage(buf[:0], f, "chat:room", d); return nil })
		run("encode/library", func() error { _, err := marshal(&delivery); return err })
	}
}
