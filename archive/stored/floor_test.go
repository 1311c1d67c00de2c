package stored

import (
	"testing"

	"innkeeper/channel"
)

func TestFloorFollowsMessagesAfterADistantOne(t *testing.T) {
	const hourMs = 3_600_000
	w := newWorld(t)
	restart := func() *Messages {
		w.stop("a")
		return w.start("a")
	}
	w.start("a")
	defer w.stop("a")

	w.publish(365*24*hourMs, 365*24*hourMs, "a")
	m := restart()
	if got := m.Floor(); got != (channel.Stamp{}) {
		t.Errorf("after a message that is a year ahead, the floor is %v, want none", got)
	}
	w.await("commit", m.Flush)

	w.publish(hourMs, hourMs, "a")
	if got, want := restart().Floor(), w.at(hourMs+1); got != want {
		t.Errorf("after a message that is an hour ahead, the floor is %v, want %v", got, want)
	}
}
