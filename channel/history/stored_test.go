package history

import (
	"bytes"
	"testing"

	"innkeeper/channel/frame"
)

// TestTracesAreNotStored: a trace is over long before a stored message is read again.
func TestTracesAreNotStored(t *testing.T) {
	d := frame.Delivery{Serial: "01726585978590-001@abc", Messages: []frame.Message{{Name: "m"}}}
	plain := Encode(&d).Data
	d.Trace = &frame.Trace{ID: [16]byte{1}, Span: [8]byte{2}}
	if got := Encode(&d).Data; !bytes.Equal(got, plain) {
		t.Errorf("stored %x, want %x", got, plain)
	}
}
