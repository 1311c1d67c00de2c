package channel

import (
	"fmt"
	"testing"

	"innkeeper/channel/frame"
)

// validUpTo is a copy of the log in which only the newest token is valid.
type validUpTo uint64

func (validUpTo) WritesAsClient(string, uint64) bool { return false }

func (v validUpTo) CheckFence(_, _ string, token uint64) frame.Refusal {
	switch {
	case token > uint64(v):
		return frame.NotOwner
	case token < uint64(v):
		return frame.Fenced
	}
	return frame.Accepted
}

func TestPublishesWaitUntilTheirFenceIsKnown(t *testing.T) {
	settings := standSettings
	settings.Retention = settings.IdleClose
	st := newStand(t, settings)
	publish := func(from Gateway, id string, fence uint64) Input {
		return Input{Kind: InPublish, From: from, Publish: &frame.Publish{ID: id, Fence: fence, Messages: []frame.Message{{Name: id}}}}
	}
	refused := func(why frame.Refusal) string { return fmt.Sprint("refused A ", why) }
	st.now.Fences = validUpTo(1)
	st.step(publish(gwA, "old", 1), "published A")
	st.step(publish(gwB, "first", 2)).wakes(fenceRetry)
	st.step(publish(gwA, "of a user", 0), "published A")
	st.after(fenceRetry).tick()

	st.now.Fences = validUpTo(2)
	st.step(publish(gwC, "second", 2)) // must not overtake the first
	st.after(fenceRetry).tick("published B", "published C")
	st.step(publish(gwA, "late", 1), refused(frame.Fenced))
	st.step(publish(gwA, "old", 1), "published A") // a retry learns that it was accepted in time

	st.step(publish(gwA, "never known", 9))
	st.after(fencePatience).tick(refused(frame.Busy))
}

func TestFenceQueueIsBoundedInBytes(t *testing.T) {
	st := newStand(t, standSettings)
	publish := func(from Gateway, size int) Input {
		return Input{Kind: InPublish, From: from, Publish: &frame.Publish{ID: fmt.Sprint(from, size), Fence: 2, Messages: []frame.Message{{Data: make([]byte, size)}}}}
	}
	st.now.Fences = validUpTo(1)
	st.step(publish(gwA, fenceQueueBytes/2))
	st.step(publish(gwB, fenceQueueBytes/4))
	st.step(publish(gwC, fenceQueueBytes/2), fmt.Sprint("refused C ", frame.Busy))
	st.after(fencePatience).tick(fmt.Sprint("refused A ", frame.Busy), fmt.Sprint("refused B ", frame.Busy))
	st.step(publish(gwA, 2*fenceQueueBytes))
	st.step(publish(gwB, 1), fmt.Sprint("refused B ", frame.Busy))
}
