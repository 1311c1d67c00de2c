package ws

import "golang.org/x/sys/unix"

// Acknowledged returns the low 32 bits of the number of bytes that the peer's kernel has acknowledged, and whether our kernel holds
// bytes that it could not send yet. Kernels buffer megabytes for a slow reader, so an empty outbox does not prove that a client has
// caught up. Without TCP it returns 0 and false.
func (s *Socket) Acknowledged() (bytes uint32, unsent bool) {
	rc := s.out.rc
	if s.out.tls != nil {
		rc = s.out.tls.rc
	}
	if rc == nil {
		return 0, false
	}
	rc.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			bytes, unsent = uint32(info.Bytes_acked), info.Notsent_bytes > 0
		}
	})
	return bytes, unsent
}
