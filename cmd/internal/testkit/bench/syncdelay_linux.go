package main

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The structures of seccomp_unotify(2).
type (
	seccompNotification struct {
		id uint64
		_  [72]byte
	}
	seccompResponse struct {
		id    uint64
		_     [12]byte
		flags uint32
	}
)

// withSyncDelay runs fn. Each fsync and fdatasync of the processes that fn starts on its own goroutine begins after the delay. A seccomp
// filter makes those calls wait for this process, so the servers are unmodified and spend no CPU on the delay.
func withSyncDelay(delay time.Duration, fn func() error) error {
	if delay <= 0 {
		return fn()
	}
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // the filter belongs to this thread, which ends with the goroutine
		listener, err := interceptSyncs()
		if err != nil {
			result <- fmt.Errorf("--sync-delay needs seccomp notifications, as in Linux 5.5: %w", err)
			return
		}
		var done atomic.Bool
		var delayer sync.WaitGroup
		delayer.Go(func() { delaySyncs(listener, delay, &done) })
		err = fn()
		done.Store(true)
		delayer.Wait()
		unix.Close(listener)
		result <- err
	}()
	return <-result
}

func interceptSyncs() (listener int, err error) {
	const equals = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: equals, K: unix.SYS_FSYNC, Jt: 2},
		{Code: equals, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, errno
	}
	return int(fd), nil
}

func delaySyncs(listener int, delay time.Duration, done *atomic.Bool) {
	var waiting sync.WaitGroup
	defer waiting.Wait()
	for !done.Load() {
		if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}, 100); n <= 0 {
			continue
		}
		var call seccompNotification
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&call))); errno != 0 {
			continue // the caller has ended
		}
		waiting.Go(func() {
			left := unix.NsecToTimespec(delay.Nanoseconds()) // time.Sleep rounds up to a millisecond
			for unix.Nanosleep(&left, &left) == unix.EINTR {
			}
			response := seccompResponse{id: call.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&response)))
		})
	}
}
