//go:build !linux

package ws

// Acknowledged is not available on this system, so only the outbox shows that a client reads slowly.
func (*Socket) Acknowledged() (bytes uint32, unsent bool) { return 0, false }
