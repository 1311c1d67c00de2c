package history

import (
	"testing"

	"innkeeper/channel/frame"
)

// A channel that becomes stored with a change of owner inherits publishes that no disk has.
func TestPositionAfterRecoveryFromEmptyDiskCanBeContinued(t *testing.T) {
	l := newReplicatedLog()
	l.create()
	l.failOver()
	l.env.UnixMs += 1000
	l.Recover(&l.env, nil, nil, func(Write) {})
	before, _ := l.Query(&l.env, &frame.History{Raw: true}, nil)

	l.create()
	after, _ := l.Query(&l.env, &frame.History{Raw: true, After: frame.SerialPosition(before.Serial)}, nil)
	if !after.Complete || len(after.Deliveries) != 1 {
		t.Errorf("after %s: complete is %v with %d publishes, want true with 1", before.Serial, after.Complete, len(after.Deliveries))
	}
}
