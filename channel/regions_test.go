package channel

import (
	"testing"
	"time"

	"innkeeper/channel/event"
	"innkeeper/channel/occupancy"
)

var regionRemoved = Input{Kind: InCommitted, Done: event.RegionInactive}

// newRegionStand has the gateways A and B in eu, and C in us.
func newRegionStand(t *testing.T) *stand {
	settings := standSettings
	settings.Lifecycle, settings.RegionEvents = true, true
	st := newStand(t, settings)
	st.now.Regions = &occupancy.GatewayRegions{gwA: "eu", gwB: "eu", gwC: "us"}
	return st
}

// occupiedInBothRegions has one subscriber on each of the gateways A and C.
func occupiedInBothRegions(t *testing.T) *stand {
	return newRegionStand(t).
		step(reg(gwA, 1, 1, 1, "c"), "open", "+eu", "occupy").step(openCommitted).step(committed, "confirm A v1 1/1").
		step(reg(gwC, 1, 1, 1, "c"), "+us", "confirm C v1 2/2")
}

func TestRegionEventsLieBetweenOpenedAndClosed(t *testing.T) {
	st := occupiedInBothRegions(t).
		step(reg(gwB, 1, 2, 1, "")).step(drop(gwA)).wakes(0).
		step(drop(gwC)).wakes(5 * time.Second)
	for region, want := range map[string]string{"eu": "2/1", "us": "0/0"} {
		in := ask(gwA)
		in.Query.Region = region
		st.step(in, "state A open=true "+want)
	}
	st.after(5*time.Second).tick("-us").step(regionRemoved).
		step(reg(gwB, 2, 0, 0, "")).
		after(5*time.Second).tick("-eu", "vacate").step(regionRemoved).step(committed).
		after(time.Minute).tick("close").step(closeCommitted)
	if !st.s.Done() {
		t.Error("the channel is not done")
	}
}

func TestRegionStaysActiveDuringTheDelay(t *testing.T) {
	occupiedInBothRegions(t).step(drop(gwA)).
		after(4 * time.Second).step(reg(gwB, 1, 1, 1, "")).wakes(0).
		after(time.Minute).tick()
}

func TestRegionWaitsForClientsAfterAnOutage(t *testing.T) {
	occupiedInBothRegions(t).outage(30 * time.Second).step(drop(gwC)).wakes(30 * time.Second).
		after(30 * time.Second).tick("-us")
}

func TestRegionIsReactivatedAfterItsRemovalIsCommitted(t *testing.T) {
	occupiedInBothRegions(t).step(drop(gwC)).
		after(5*time.Second).tick("-us").
		step(reg(gwC, 2, 1, 1, "")).step(regionRemoved, "+us")
}

func TestRegionIsNotActivatedWhileTheChannelCloses(t *testing.T) {
	newRegionStand(t).step(pub(gwA), "published A", "open").step(openCommitted).
		after(time.Minute).tick("close").
		step(reg(gwA, 1, 1, 1, ""), "occupy").
		step(closeCommitted, "open", "+eu")
}

func TestRegionIsNotDeactivatedWithoutALease(t *testing.T) {
	st := occupiedInBothRegions(t).step(drop(gwC)).after(5 * time.Second)
	st.now.Leased = false
	st.tick().wakes(leaseRetry)
	st.now.Leased = true
	st.after(leaseRetry).tick("-us")
}

func TestNewOwnerReconcilesRegions(t *testing.T) {
	st := newRegionStand(t)
	st.s.Restore(st.now, true)
	st.s.RestoreOpen(st.now)
	st.s.RestoreRegions([]string{"ap", "eu"})
	st.step(reg(gwA, 1, 1, 1, "f")).step(reg(gwC, 1, 1, 1, "f")).
		step(opened, "+us").
		after(5 * time.Second).tick("-ap")
}

func TestWhichAttachmentsActivateARegion(t *testing.T) {
	newRegionStand(t).step(reg(gwA, 1, 1, 0, ""), "open")

	st := newRegionStand(t)
	st.s.profile.OccupiedByConnections = true
	st.step(reg(gwA, 1, 1, 0, ""), "open", "+eu", "occupy")

	st = newRegionStand(t)
	st.now.Regions = nil
	if st.step(reg(gwA, 1, 1, 1, ""), "open", "occupy"); st.s.extras != nil {
		t.Error("a channel in a cluster without regions allocates for them")
	}
}

func TestRegionEventsFollowTheSettings(t *testing.T) {
	st := occupiedInBothRegions(t)
	on, off := st.s.profile, *st.s.profile
	off.RegionEvents = false
	st.step(Input{Kind: InSettings, Profile: &off}).
		after(5*time.Second).tick("-eu", "-us").step(regionRemoved).step(regionRemoved).
		step(Input{Kind: InSettings, Profile: on}, "+eu", "+us")
}
