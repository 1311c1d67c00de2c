package wire

import (
	"bytes"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/centrifugal/fdelta"
)

var padding = strings.Repeat("привет, 世界 🙂 ", 5)

func TestCutsAreAligned(t *testing.T) {
	base, target := []byte(padding+"é"+padding), []byte(padding+"è"+padding)
	if utf8.Valid(fdelta.Create(base, target)) {
		t.Fatal("the example no longer cuts a character")
	}
	if delta := fossilDelta(base, target, true); delta == nil || !utf8.Valid(delta) {
		t.Errorf("delta %q", delta)
	}
	if delta := fossilDelta(base, []byte("1"), true); delta != nil {
		t.Errorf("delta %q is longer than its target", delta)
	}
}

func FuzzTextDelta(f *testing.F) {
	f.Add("é", "è")
	f.Add("🙂", "🙃")
	f.Add("ą", "Ѕ") // they differ only in the first byte
	f.Fuzz(func(t *testing.T, a, b string) {
		base, target := []byte(padding+a+padding+b), []byte(strings.ToValidUTF8(padding+b+padding+a+padding, "?"))
		delta := fossilDelta(base, target, true)
		if delta == nil {
			return
		}
		if got, err := fdelta.Apply(base, delta); err != nil || !bytes.Equal(got, target) || !utf8.Valid(delta) {
			t.Fatalf("delta %q gives %q, %v", delta, got, err)
		}
	})
}
