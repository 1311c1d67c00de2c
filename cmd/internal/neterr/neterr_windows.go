package neterr

import "golang.org/x/sys/windows"

// Socket errors, for errors.Is.
const (
	AccessDenied     = windows.WSAEACCES
	AddrInUse        = windows.WSAEADDRINUSE
	AddrNotAvailable = windows.WSAEADDRNOTAVAIL
	ConnRefused      = windows.WSAECONNREFUSED
	ConnReset        = windows.WSAECONNRESET
)
