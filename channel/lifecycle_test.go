package channel

import (
	"testing"
	"time"

	"innkeeper/channel/event"
	"innkeeper/channel/frame"
	"innkeeper/channel/occupancy"
)

var (
	openCommitted  = Input{Kind: InCommitted, Done: event.Opened}
	closeCommitted = Input{Kind: InCommitted, Done: event.Closed}
)

func newLifecycleStand(t *testing.T) *stand {
	settings := standSettings
	settings.Lifecycle = true
	return newStand(t, settings)
}

func TestLifecycleOfAnAttachment(t *testing.T) {
	newLifecycleStand(t).
		step(reg(gwA, 1, 1, 1, "c"), "open", "occupy").
		step(openCommitted).
		step(committed, "confirm A v1 1/1").
		step(reg(gwA, 2, 0, 0, "")).
		after(5 * time.Second).tick("vacate").step(committed).
		after(54 * time.Second).tick().wakes(time.Second).
		after(time.Second).tick("close").step(closeCommitted)
}

// The data of a deleted app is removed once none of its channels is in use. A proposal that is committed later would reach the next app.
func TestChannelIsInUseUntilItsLastEventIsCommitted(t *testing.T) {
	settings := standSettings
	settings.VacateDelay, settings.IdleClose = 0, 0
	st := newStand(t, settings).step(reg(gwA, 1, 1, 1, ""), "occupy").step(reg(gwA, 2, 0, 0, "")).after(time.Minute).tick()
	if !st.s.InUse() {
		t.Error("the channel is not in use while occupied is proposed")
	}
	if st.step(committed, "vacate").step(committed); st.s.InUse() {
		t.Error("the channel is in use after vacated was committed")
	}
}

func TestClosedComesBehindVacated(t *testing.T) {
	settings := standSettings
	settings.Lifecycle, settings.VacateDelay = true, 2*time.Minute
	newStand(t, settings).
		step(reg(gwA, 1, 1, 1, ""), "open", "occupy").step(openCommitted).step(committed).
		step(reg(gwA, 2, 0, 0, "")).
		after(time.Minute).tick().
		after(time.Minute).tick("vacate").
		step(committed, "close").step(closeCommitted)
}

func TestPublishOpens(t *testing.T) {
	st := newLifecycleStand(t).
		step(pub(gwA), "published A", "open").
		step(pub(gwA), "published A").
		step(openCommitted).
		after(60*time.Second).tick("close").
		step(pub(gwA), "published A"). // before the commit: what comes is another time of being open
		step(closeCommitted, "open").step(openCommitted).
		step(ask(gwB), "state B open=true 0/0").
		after(60 * time.Second).tick("close").step(closeCommitted)
	if !st.s.Done() {
		t.Error("not done")
	}
}

func TestWithoutLeaseNothingIsAnnounced(t *testing.T) {
	st := newLifecycleStand(t)
	st.now.Leased = false
	st.step(reg(gwA, 1, 1, 0, "")).wakes(leaseRetry)
	st.now.Leased = true
	st.after(leaseRetry).tick("open")
}

// TestRestoredOpenChannelCloses has a new owner that finds the obligation in the log and nobody who holds the channel.
func TestRestoredOpenChannelCloses(t *testing.T) {
	st := newLifecycleStand(t)
	st.s.Restore(st.now, false)
	st.s.RestoreOpen(st.now)
	st.step(opened).wakes(60 * time.Second).
		after(60 * time.Second).tick("close").step(closeCommitted)
	if !st.s.Done() {
		t.Error("not done")
	}
}

// TestSwitchedOffKeepsItsDuty has a channel that was opened in the log and whose settings do not ask for that any more.
func TestSwitchedOffKeepsItsDuty(t *testing.T) {
	st := newStand(t, standSettings)
	st.s.Restore(st.now, false)
	st.s.RestoreOpen(st.now)
	st.step(opened).after(60*time.Second).tick("close").step(closeCommitted).
		step(pub(gwA), "published A")
}

// What a rule was told last is to be corrected whoever dies: until the counts that the channel has when it closes are accepted, the
// log goes on knowing it, though not for ever.
func TestClosedWaitsForItsCounts(t *testing.T) {
	waits := true
	left := func(counted *frame.Counts) *stand {
		settings := standSettings
		settings.Lifecycle, settings.ClosedWaits = true, waits
		st := newStand(t, settings)
		st.s.SetReportedCounts(counted)
		st.step(reg(gwA, 1, 1, 1, "c"), "open", "occupy").step(openCommitted).step(committed, "confirm A v1 1/1")
		st.s.SetReportedCounts(new(st.s.Counts()))
		return st.step(reg(gwA, 2, 0, 0, "")).
			after(5 * time.Second).tick("vacate").step(committed).
			after(55*time.Second - 1).tick().after(1)
	}
	counted := &frame.Counts{}
	st := left(counted).tick().wakes(occupancy.ReportTimeout)
	if st.s.Open() || st.s.Done() {
		t.Error("it is closed, and to be told of")
	}
	st.s.SetReportedCounts(new(st.s.Counts()))
	st.tick("close").step(closeCommitted)
	if !st.s.Done() {
		t.Error("not done")
	}
	left(&frame.Counts{}).tick().after(occupancy.ReportTimeout - 1).tick().after(1).tick("close")
	waits = false // somebody wants to know of closing as well
	left(&frame.Counts{}).tick("close")
}

func TestChannelWithAWaitingPublishIsInUse(t *testing.T) {
	st := newStand(t, Settings{})
	st.now.Leased = false
	st.step(pub(gwA))
	if !st.s.InUse() {
		t.Error("the removal of the app would not wait for the publish")
	}
}
