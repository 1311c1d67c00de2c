//go:build unix

package neterr

import "syscall"

// Socket errors, for errors.Is.
const (
	AccessDenied     = syscall.EACCES
	AddrInUse        = syscall.EADDRINUSE
	AddrNotAvailable = syscall.EADDRNOTAVAIL
	ConnRefused      = syscall.ECONNREFUSED
	ConnReset        = syscall.ECONNRESET
)
