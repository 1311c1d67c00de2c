// Package wakeup tells a loop that it has work.
package wakeup

// Signal wakes the one goroutine that receives from it. Signals that arrive while that goroutine is busy are merged into one.
type Signal chan struct{}

// New returns a Signal that has not been raised.
func New() Signal { return make(Signal, 1) }

// Raise never blocks.
func (s Signal) Raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}
