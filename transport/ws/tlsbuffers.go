package ws

import (
	"bytes"
	"crypto/tls"
	"reflect"
	"runtime"
	"strings"
	"unsafe"
)

// A tls.Conn keeps two read buffers at the largest size that they ever had: about 4 KB after the handshake, and more than 16 KB once
// the client has sent a full record. crypto/tls has no API to release them, so this file replaces the two unexported fields with
// empty buffers. It touches no keys and no protocol state.
//
// This is done only with a Go release whose crypto/tls has been reviewed. With another one, connections keep their buffers, and
// TestTLSBuffersAreReviewed fails if releases are built with it. Before changing reviewedGo, check in crypto/tls/conn.go that
//   - rawInput and hand are used only while reading, and
//   - an empty buffer carries no state: nothing depends on its capacity or on bytes that were already consumed.
const reviewedGo = "go1.26"

// tlsBufferOffsets locates the buffers in a tls.Conn. It is nil if they must not be touched.
var tlsBufferOffsets = findBuffers(runtime.Version(), reflect.TypeFor[tls.Conn](), "rawInput", "hand")

func findBuffers(goVersion string, t reflect.Type, names ...string) (offsets []uintptr) {
	if !strings.HasPrefix(goVersion, reviewedGo+".") {
		return nil
	}
	for _, name := range names {
		field, ok := t.FieldByName(name)
		if !ok || len(field.Index) != 1 || field.Type != reflect.TypeFor[bytes.Buffer]() {
			return nil
		}
		offsets = append(offsets, field.Offset)
	}
	return offsets
}

// releaseTLSBuffers frees those read buffers of c that are empty. Only the goroutine that reads from c may call it, between reads.
func releaseTLSBuffers(c *tls.Conn) {
	for _, offset := range tlsBufferOffsets {
		if buf := (*bytes.Buffer)(unsafe.Add(unsafe.Pointer(c), offset)); buf.Len() == 0 {
			*buf = bytes.Buffer{}
		}
	}
}
