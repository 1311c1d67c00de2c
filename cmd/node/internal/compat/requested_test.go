package compat

import (
	"testing"

	"innkeeper/cluster/protocol"
	"innkeeper/cluster/protocol/protocoltest"
	"innkeeper/raftstore"
)

func TestTheHigherOfSettingAndFeatureIsRequired(t *testing.T) {
	for _, c := range []struct {
		usage Usage
		want  raftstore.Level
	}{
		{Usage{Requested: raftstore.LevelReleased}, 0},
		{Usage{Requested: raftstore.Level4}, raftstore.Level4},
		{Usage{Requested: raftstore.Level4, MemberEvents: true}, raftstore.Level4},
		{Usage{Requested: raftstore.Level2, MemberEvents: true}, raftstore.Level3},
	} {
		if f, _ := Required(c.usage); f.Level() != int(c.want) {
			t.Errorf("%+v requires level %d, want %d", c.usage, f.Level(), c.want)
		}
	}
}

func TestTheSettingDoesNotDelayAFeaturesLevel(t *testing.T) {
	u := Usage{Requested: raftstore.Level4, MemberEvents: true}
	for current, want := range map[int]int{protocol.Level2: protocol.Level3, protocol.Level3: protocol.Level4} {
		if f, ok := next(u, protocoltest.WithOlder(current)); !ok || f.Level() != want {
			t.Errorf("after level %d comes %d, %v; want %d", current, f.Level(), ok, want)
		}
	}
	if f, ok := next(u, protocoltest.WithOlder(protocol.Level4)); ok {
		t.Errorf("after level 4 comes %+v", f)
	}
}
