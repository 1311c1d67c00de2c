package arrivals

// GrowStack grows the stack of a new goroutine to the size that serving a client needs. A stack that grows on demand is copied two or
// three times, each time with more frames to adjust.
//
//go:noinline
func GrowStack() {
	var frame [6 << 10]byte
	keep(frame[:])
}

//go:noinline
func keep([]byte) {}
