package wire

import (
	"bytes"
	"encoding/binary"
	"math"
	"testing"
)

// FuzzRoundTrip also checks that every truncation is detected.
func FuzzRoundTrip(f *testing.F) {
	f.Add(uint64(0), int64(0), "", false)
	f.Add(uint64(math.MaxUint64), int64(math.MinInt64), "channel", true)
	f.Add(uint64(300), int64(math.MaxInt64), "\x00", true)
	f.Add(uint64(1), int64(-1), "é", false)
	f.Fuzz(func(t *testing.T, u uint64, i int64, s string, b bool) {
		whole := AppendBool(AppendBytes(binary.AppendVarint(binary.AppendUvarint(nil, u), i), s), b)
		for n := range len(whole) + 1 {
			r := Reader{Rest: whole[:n]}
			gotU, gotI, gotS, gotB := r.Uvarint(), r.Varint(), r.Text(), r.Bool()
			if err := r.End(); (err == nil) != (n == len(whole)) {
				t.Fatalf("%d of %d bytes: %v", n, len(whole), err)
			}
			if n == len(whole) && (gotU != u || gotI != i || gotS != s || gotB != b) {
				t.Errorf("read %v, %v, %q, %v", gotU, gotI, gotS, gotB)
			}
		}
	})
}

func TestInvalidInput(t *testing.T) {
	for name, c := range map[string]struct {
		input []byte
		read  func(*Reader)
	}{
		"overflow":        {bytes.Repeat([]byte{0xff}, 11), func(r *Reader) { r.Uvarint() }},
		"boolean":         {[]byte{2, 1}, func(r *Reader) { r.Bool() }},
		"above the limit": {[]byte{3, 'a', 'b', 'c'}, func(r *Reader) { r.Bytes(2) }},
		"beyond the end":  {[]byte{3, 'a', 'b'}, func(r *Reader) { r.Count(100) }},
	} {
		r := Reader{Rest: c.input}
		c.read(&r)
		first := r.Err
		if first == nil || r.Byte() != 0 || r.End() != first {
			t.Errorf("%s: the first error is %v and the last %v; want one that stays", name, first, r.End())
		}
	}
	if r := (Reader{Rest: []byte{1}}); r.End() == nil {
		t.Error("unread input is not an error")
	}
}
