package channel

import (
	"testing"
	"time"

	"innkeeper/channel/frame"
)

func jobPublish(g Gateway) Input {
	in := pub(g)
	in.Publish.Fence = 1
	return in
}

func newJobStand(t *testing.T) *stand {
	st := newGatedStand(t)
	st.now.Fences = validUpTo(1)
	return st
}

func TestAJobOpensNoChannelAndNeedsNoPermit(t *testing.T) {
	st := newJobStand(t).step(jobPublish(gwA), "published A")
	if st.s.Open() {
		t.Error("the channel is open")
	}
	st.step(pub(gwB), "ask")
}

func TestAJobKeepsAnOpenChannelOpen(t *testing.T) {
	st := newJobStand(t).step(pub(gwA), "ask").step(leave(frame.Accepted), "published A")
	st.after(standSettings.IdleClose-time.Second).step(jobPublish(gwB), "published B")
	st.after(standSettings.IdleClose - time.Second).tick()
	if !st.s.Metered() {
		t.Error("the channel does not count while its job publishes")
	}
	st.after(time.Second).tick()
	if st.s.Open() {
		t.Error("the channel is still open")
	}
}

func TestAJobDoesNotMakeARestoredChannelCount(t *testing.T) {
	st := newJobStand(t)
	st.s.Restore(st.now, true)
	st.step(Input{Kind: InBarrierPassed}).step(jobPublish(gwA), "published A")
	if !st.s.Open() || st.s.Metered() {
		t.Errorf("open is %v and metered is %v, want only open", st.s.Open(), st.s.Metered())
	}
	st.step(pub(gwB), "published B")
	if !st.s.Metered() {
		t.Error("the channel does not count after a user's publish")
	}
}

func TestAJobDoesNotKeepAWaitingChannelOpen(t *testing.T) {
	st := newJobStand(t).step(reg(gwA, 1, 1, 1, "c"), "ask").step(leave(frame.Accepted), "occupy").step(committed, "confirm A v1 1/1")
	lost := reg(gwA, 2, 0, 0, "")
	lost.Register.Departures = &frame.Departures{RemainMs: 2 * standSettings.IdleClose.Milliseconds(), Attachments: 1, Subscribers: 1}
	st.step(lost)
	st.after(standSettings.IdleClose-time.Second).step(jobPublish(gwB), "published B")
	st.after(time.Second).tick()
	if st.s.Metered() {
		t.Error("the channel counts for longer than it would without its job")
	}
}

type lingering struct{ validUpTo }

func (lingering) WritesAsClient(string, uint64) bool { return true }

func TestALingeringJobNeedsAPermitAndCounts(t *testing.T) {
	st := newJobStand(t)
	st.now.Fences = lingering{1}
	st.step(jobPublish(gwA), "ask").step(leave(frame.Accepted), "published A")
	if !st.s.Metered() {
		t.Error("the channel does not count")
	}
}
