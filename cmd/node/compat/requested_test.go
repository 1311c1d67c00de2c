package compat

import (
	"testing"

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
		if f, _ := Required(c.usage); f.Level != c.want {
			t.Errorf("%+v requires level %d, want %d", c.usage, f.Level, c.want)
		}
	}
}
