package gateway

import (
	"testing"
	"unsafe"
)

// An idle connection has a budget of 2.2 KB. Its largest allocation must stay in the runtime's size class of 704 bytes, which includes
// an 8-byte header; the next class has 768.
func TestConnectionStaysInItsSizeClass(t *testing.T) {
	if size := unsafe.Sizeof(socketLink{}); size > 704-8 {
		t.Errorf("a connection has %d bytes, want at most %d", size, 704-8)
	}
}
