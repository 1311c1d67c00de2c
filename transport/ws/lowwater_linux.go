package ws

import (
	"fmt"
	"sync"

	"golang.org/x/sys/unix"
)

// lowWaterWakes reports whether lowering the mark signals the input that is already waiting. Linux does that since 4.18.
var lowWaterWakes = sync.OnceValue(func() bool {
	var system unix.Utsname
	if unix.Uname(&system) != nil {
		return false
	}
	var major, minor int
	_, err := fmt.Sscanf(unix.ByteSliceToString(system.Release[:]), "%d.%d", &major, &minor)
	return err == nil && (major > 4 || major == 4 && minor >= 18)
})

// SetLowWater sets SO_RCVLOWAT, and reports whether that is supported. The kernel then wakes the read loop only for that many bytes, or
// for the end of the connection. The default is 1. Any goroutine may call it, also after Close.
func (s *Socket) SetLowWater(bytes int) (ok bool) {
	if rc := s.reader.in.rc; rc != nil && lowWaterWakes() {
		rc.Control(func(fd uintptr) { ok = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVLOWAT, bytes) == nil })
	}
	return ok
}
