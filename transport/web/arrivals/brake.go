package arrivals

import "sync/atomic"

// Brake has work for clients wait while the node needs its CPU to stay in its cluster. The zero Brake is off. The nil Brake
// never brakes.
type Brake struct{ on atomic.Pointer[chan struct{}] }

// Set turns the brake on or off. One goroutine calls it.
func (b *Brake) Set(on bool) {
	switch was := b.on.Load(); {
	case on && was == nil:
		c := make(chan struct{})
		b.on.Store(&c)
	case !on && was != nil:
		b.on.Store(nil)
		close(*was)
	}
}

// Wait returns when the brake is off.
func (b *Brake) Wait() {
	if b == nil {
		return
	}
	for c := b.on.Load(); c != nil; c = b.on.Load() {
		<-*c
	}
}
