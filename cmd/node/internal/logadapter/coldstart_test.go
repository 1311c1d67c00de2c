package logadapter

import (
	"testing"
	"time"

	"innkeeper/cluster/ring"
	"innkeeper/raftstore"
)

// The grace after a stop of all nodes is as long as it should be, whatever the clock said of the node that led then.
func TestColdStartOnWrongClocks(t *testing.T) {
	const grace = 30 * time.Second
	now := time.Now()
	view := func(version uint64, cold time.Duration, boots ...string) *raftstore.View {
		v := &raftstore.View{Table: ring.Table{Version: version}, ColdMs: now.Add(cold).UnixMilli()}
		for _, boot := range boots {
			v.Members = append(v.Members, raftstore.Member{Node: "node of " + boot, Boot: boot})
		}
		return v
	}
	for _, tc := range []struct {
		name  string
		views []*raftstore.View
		left  time.Duration
	}{
		{"it is there, the clock was right", []*raftstore.View{view(1, -time.Hour), view(2, 0, "me")}, grace},
		{"it is there, the clock was a minute behind", []*raftstore.View{view(1, -time.Hour), view(2, -time.Minute, "me")}, grace},
		{"it is there, the clock was an hour ahead", []*raftstore.View{view(1, -time.Hour), view(2, time.Hour, "me")}, grace},
		{"it comes ten seconds later", []*raftstore.View{view(2, -10*time.Second, "other"), view(3, -10*time.Second, "me", "other")}, 20 * time.Second},
		{"it comes an hour later", []*raftstore.View{view(2, -time.Hour, "other"), view(3, -time.Hour, "me", "other")}, 0},
		{"it comes later, the clock was an hour ahead", []*raftstore.View{view(2, time.Hour, "other"), view(3, time.Hour, "me", "other")}, grace},
		{"an older view comes late", []*raftstore.View{view(2, 0, "me"), view(1, -time.Hour)}, grace},
	} {
		var c coldStart
		if !c.until(grace).IsZero() {
			t.Error("there is a grace without a stop")
		}
		for _, v := range tc.views {
			c.look(v, "me", now, now)
		}
		if left := max(0, c.until(grace).Sub(now)).Round(time.Second); left != tc.left {
			t.Errorf("%s: %v are left, want %v", tc.name, left, tc.left)
		}
	}
}
