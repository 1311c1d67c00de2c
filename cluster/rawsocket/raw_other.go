//go:build unix && (!linux || race)

package rawsocket

import "syscall"

// Package syscall also tells the race detector that a write to a socket happens before the read at its other end.

// Read reads from a non-blocking socket.
func Read(fd int, b []byte) (int, error) { return again(syscall.Read, fd, b) }

// Write writes to a non-blocking socket.
func Write(fd int, b []byte) (int, error) { return again(syscall.Write, fd, b) }
