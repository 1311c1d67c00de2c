package wire

import (
	"fmt"
	"slices"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/vmihailenco/msgpack/v5"
)

// joinAppends decodes the bodies of appends, and joins them as an owner does.
func joinAppends(t *testing.T, f Format, bodies [][]byte) (text string) {
	tail := ""
	for _, body := range bodies {
		in, _, _ := DecodeMessages(f, body)
		messages, _, err := Canonical(in)
		if err != nil {
			return err.Message
		}
		m := &messages[0]
		m.Continue(tail)
		if !utf8.Valid(m.Data) {
			t.Fatalf("%q is delivered as %q", body, m.Data)
		}
		text, tail = text+string(m.Data), m.Edit.Split.Tail
	}
	return text
}

func jsonAppend(escaped string) []byte {
	return []byte(`{"data": "` + escaped + `","action":5,"serial":"s"}`)
}

func FuzzSplitCharacters(f *testing.F) {
	for size := range uint8(6) {
		f.Add("a😀😀é\ufffd€한💻\ufffd", size)
	}
	f.Add("\x80\xf0\xed\xa0\xbd", uint8(1))
	f.Fuzz(func(t *testing.T, text string, size uint8) {
		bodies := map[Format][][]byte{}
		for piece := range slices.Chunk([]byte(text), int(size)+1) {
			body, _ := msgpack.Marshal(map[string]any{"action": 5, "serial": "s", "data": string(piece)})
			bodies[MsgPack] = append(bodies[MsgPack], body)
		}
		for piece := range slices.Chunk(utf16.Encode([]rune(text)), int(size)+1) {
			escaped := ""
			for _, unit := range piece {
				escaped += fmt.Sprintf(`\u%04x`, unit)
			}
			bodies[JSON] = append(bodies[JSON], jsonAppend(escaped), jsonAppend(""))
		}
		for format, list := range bodies {
			if got := joinAppends(t, format, list); got != text && utf8.ValidString(text) {
				t.Errorf("%v: got %q, want %q", format, got, text)
			}
		}
	})
}

func TestFragmentsThatNothingCompletes(t *testing.T) {
	for want, pieces := range map[string][2]string{"a\ufffdb": {`a`, `\ude00b`}, "ab": {`a\ud83d`, `b`}, `\ud83d` + "\ufffd": {`\\ud83d`, `\ude00`}} {
		if got := joinAppends(t, JSON, [][]byte{jsonAppend(pieces[0]), jsonAppend(pieces[1])}); got != want {
			t.Errorf("%q: got %q, want %q", pieces, got, want)
		}
	}
	body, _ := msgpack.Marshal(map[string]any{"data": "a\xf0\x9f"})
	if in, _, _ := DecodeMessages(MsgPack, body); in[0].Err == nil {
		t.Error("a new message may end within a character")
	}
}
