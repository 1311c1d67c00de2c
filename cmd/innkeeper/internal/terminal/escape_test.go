package terminal

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestEscapeControls(t *testing.T) {
	for text, want := range map[string]string{
		"\ufeffcafé\t👩\u200d💻,\r\nשלום\n": "\ufeffcafé\t👩\u200d💻,\r\nשלום\n",
		"\x1b[2J\x7f\u009b\a":             `\u001b[2J\u007f\u009b\u0007`,
		"a\rb\u202e\u2066\u2028":          `a\u000db\u202e\u2066\u2028`,
		"\x9b\xe2\x80":                    `\ufffd\ufffd\ufffd`,
	} {
		if got := EscapeControls(text); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}

func FuzzEscapedOutput(f *testing.F) {
	for size := range uint8(4) {
		f.Add("{\"a\u009b\x7f\": [\"\\\\\u202e👩\x9b\"]}\r", size)
	}
	f.Fuzz(func(t *testing.T, text string, size uint8) {
		text += "\n"
		var out bytes.Buffer
		w := Env{Stdout: &out}.Escaped().Stdout
		for piece := range slices.Chunk([]byte(text), int(size)+1) {
			w.Write(piece)
		}
		if got := out.String(); got != EscapeControls(text) || got != EscapeControls(got) {
			t.Fatalf("%q is written as %q", text, got)
		}
		var got, want any
		if json.Unmarshal([]byte(text), &want) != nil || strings.Count(text, "\r") != strings.Count(text, "\r\n") { // No encoder writes a bare CR.
			return
		}
		if err := json.Unmarshal(out.Bytes(), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q has the value %v and the error %v, want %v", &out, got, err, want)
		}
	})
}
