package host

import (
	"fmt"
	"testing"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
)

// TestRosterForgetsOldBoots restarts a gateway node every minute for a day.
func TestRosterForgetsOldBoots(t *testing.T) {
	core := frame.GatewayID{Node: "core", Boot: "1"}
	r := (&roster{}).withMembers([]frame.GatewayID{core}, 0).clone()
	stranger := r.intern(frame.GatewayID{Node: "never a member", Boot: "1"})
	var names []channel.Gateway
	for i := range 24 * 60 {
		boot := frame.GatewayID{Node: "edge", Boot: fmt.Sprint(i)}
		before := r
		r = r.withMembers([]frame.GatewayID{core, boot}, time.Duration(i)*time.Minute)
		g := r.byID[boot]
		if r.id(g) != boot || r.isGone(g) || before.isGone(g) || g <= before.last {
			t.Fatalf("boot %d has the name %d; want a new name that is not gone", i, g)
		}
		if i > 0 && (!r.isGone(names[i-1]) || r.id(names[i-1]).Boot != fmt.Sprint(i-1)) {
			t.Fatalf("boot %d is not remembered as gone", i-1)
		}
		if i == 30 && r.isGone(stranger) {
			t.Fatal("a boot that may still become a member is gone")
		}
		names = append(names, g)
	}
	if len(r.boots) > 62 || len(r.byID) != len(r.boots) {
		t.Errorf("%d and %d boots are remembered; want two members and those of the last hour", len(r.boots), len(r.byID))
	}
	if !r.isGone(names[0]) || !r.isGone(stranger) || r.id(r.live[0]) != core {
		t.Error("a forgotten boot is not gone, or a member was forgotten")
	}
}
