package disk

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestGoldenLogEntry(t *testing.T) {
	l := raft.Log{
		Index: 7, Term: 300, Type: raft.LogConfiguration, Data: []byte("data"), Extensions: []byte("ext"),
		AppendedAt: time.Unix(0, 1_700_000_000_000_000_001),
	}
	text, err := os.ReadFile("testdata/log-entry.hex") // written by a released version, so it never changes
	must(t, err)
	b, err := hex.DecodeString(strings.Join(strings.Fields(string(text)), ""))
	must(t, err)
	if encoded := appendLogEntry(nil, &l); !bytes.Equal(encoded, b) {
		t.Errorf("encodes as %x, want %x", encoded, b)
	}
	var got raft.Log
	if err := decodeLogEntry(b, 7, &got); err != nil {
		t.Fatal(err)
	}
	if !got.AppendedAt.Equal(l.AppendedAt) {
		t.Errorf("appended at %v, want %v", got.AppendedAt, l.AppendedAt)
	}
	got.AppendedAt = l.AppendedAt
	if fmt.Sprint(got) != fmt.Sprint(l) {
		t.Errorf("got %+v, want %+v", got, l)
	}
}

func FuzzLogEntry(f *testing.F) {
	b := appendLogEntry(nil, &raft.Log{Term: 1, Data: []byte("data")})
	f.Add(b)
	f.Add(b[:5])
	f.Add([]byte(strings.Repeat("x", 20)))
	f.Fuzz(func(t *testing.T, b []byte) {
		var l raft.Log
		if decodeLogEntry(b, 1, &l) == nil && len(l.Data) > len(b) {
			t.Fatal("data from nowhere")
		}
	})
}
