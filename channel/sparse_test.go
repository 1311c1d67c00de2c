package channel

import (
	"reflect"
	"testing"
	"time"
	"unsafe"

	"innkeeper/actor"
	"innkeeper/channel/frame"
)

// trimmed lets go of what is empty, as the shell does between steps, and sees that nobody has written to what all channels share.
func trimmed(t interface {
	Helper()
	Fatalf(string, ...any)
}, s *State,
) {
	t.Helper()
	s.trim()
	if !reflect.ValueOf(*noOccupants).IsZero() || !reflect.ValueOf(*noExtras).IsZero() {
		t.Fatalf("what idle channels share was written to: %+v, %+v", *noOccupants, *noExtras)
	}
}

func TestIdleChannelsAreSmall(t *testing.T) {
	// Sizes that the allocator has: one byte more costs 32 or 16.
	if size := unsafe.Sizeof(activation{}); size > 256 {
		t.Errorf("a channel takes %d bytes, want 256 at most", size)
	}
	if size := unsafe.Sizeof(occupants{}); size > 128 {
		t.Errorf("what gateways hold takes %d bytes, want 128 at most", size)
	}
	if size := unsafe.Sizeof(actor.Actor[Input]{}); size > 64 {
		t.Errorf("an actor takes %d bytes, want 64 at most", size)
	}
}

func TestChannelsLetGoOfWhatTheyDoNotNeed(t *testing.T) {
	st := newStand(t, Settings{VacateDelay: time.Second, IdleClose: time.Minute, OccupancyInterval: time.Second, MessageRate: 5})
	shares := func(when string, occupants, extras bool) {
		t.Helper()
		if (st.s.occupants == noOccupants) != occupants || (st.s.extras == noExtras) != extras {
			t.Fatalf("%s: shares occupants %v and extras %v", when, st.s.occupants == noOccupants, st.s.extras == noExtras)
		}
	}
	shares("new", true, true)
	st.step(reg(gwA, 1, 1, 1, "c"), "occupy").step(committed, "confirm A v1 1/1")
	shares("attached", false, true)
	st.now.Leased = false
	st.step(pub(gwA))
	shares("a publish waits for a lease", false, false)
	st.now.Leased = true
	st.tick("deliver A", "published A")
	shares("published, at a limited rate", false, false)
	limited := *st.s.profile
	limited.MessageRate = 0
	st.step(Input{Kind: InSettings, Profile: &limited}).step(pub(gwA), "deliver A", "published A")
	shares("with recent traffic", false, false)
	st.now.Since += 2 * frame.TrafficWindow
	st.tick()
	shares("without a limit", false, true)
	st.step(reg(gwA, 2, 0, 0, ""))
	shares("left", true, true)
	if st.s.Counts() != (frame.Counts{}) || st.s.phase != delaying {
		t.Errorf("left: %v, phase %d", st.s.Counts(), st.s.phase)
	}
}
