package host

import (
	"testing"
	"unsafe"

	"innkeeper/actor"
	"innkeeper/channel"
)

func TestIdleChannelsAreSmall(t *testing.T) {
	// Sizes that the allocator has: one byte more costs 32 or 16.
	if size := unsafe.Sizeof(activation{}); size > 256 {
		t.Errorf("a channel takes %d bytes, want 256 at most", size)
	}
	if size := unsafe.Sizeof(actor.Actor[channel.Input]{}); size > 64 {
		t.Errorf("an actor takes %d bytes, want 64 at most", size)
	}
}
