package arrivals

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// halfClosedFor is how long after its last byte a client that has closed its side is taken for gone. Some close it when they
// have sent their request, and wait for the answer.
const halfClosedFor = time.Second

// States of a TCP connection, as the kernel numbers them.
const (
	tcpClose     = 7
	tcpCloseWait = 8
)

// gone reports whether a client gave up before it was accepted.
func gone(c net.Conn) bool {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	var info *unix.TCPInfo
	if raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) }) != nil || err != nil {
		return false
	}
	silent := time.Duration(info.Last_data_recv) * time.Millisecond
	return info.State == tcpClose || info.State == tcpCloseWait && silent > halfClosedFor
}
