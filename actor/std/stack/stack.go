// Package stack prepares the stacks of short-lived goroutines.
package stack

// Grow grows the stack of a new goroutine to the size that serving a client or a peer needs. A stack that grows on demand is copied two or
// three times, each time with more frames to adjust.
//
//go:noinline
func Grow() {
	var frame [6 << 10]byte
	keep(frame[:])
}

//go:noinline
func keep([]byte) {}
