//go:build linux && !race

package rawsocket

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Read reads from a non-blocking socket, quickMax bytes at most.
func Read(fd int, b []byte) (int, error) {
	return call(unix.SYS_RECVFROM, fd, b[:min(len(b), quickMax)], 0)
}

// Write writes to a non-blocking socket.
func Write(fd int, b []byte) (int, error) {
	if len(b) > quickMax {
		return again(syscall.Write, fd, b)
	}
	return call(unix.SYS_SENDTO, fd, b, unix.MSG_NOSIGNAL)
}

// quickMax is how many bytes one unannounced call may move. Larger writes go through package syscall: over loopback, a write also does the work
// of the receiving end.
const quickMax = 64 << 10

// call runs recvfrom or sendto, which skip the checks of the file layer that read and write pass through.
func call(trap uintptr, fd int, b []byte, flags uintptr) (int, error) {
	for {
		n, _, err := syscall.RawSyscall6(trap, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), flags, 0, 0)
		switch err {
		case 0:
			return int(n), nil
		case syscall.EAGAIN:
			return 0, syscall.EAGAIN // without making an interface of err
		case syscall.EINTR:
		default:
			return 0, err
		}
	}
}

// Events returns the pending events of an epoll instance. It does not block.
func Events(epoll int, events []unix.EpollEvent) int {
	for {
		n, _, err := syscall.RawSyscall6(syscall.SYS_EPOLL_PWAIT, uintptr(epoll), uintptr(unsafe.Pointer(unsafe.SliceData(events))), uintptr(len(events)), 0, 0, 0)
		if err == 0 {
			return int(n)
		}
		if err != syscall.EINTR {
			return 0
		}
	}
}
