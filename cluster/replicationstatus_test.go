package cluster

import (
	"slices"
	"testing"

	"innkeeper/cluster/ring"
)

func TestStatusCountsInSyncReplicas(t *testing.T) {
	view := &View{Members: []Member{member("a", "b1", Alive), member("b", "b1", Alive), member("c", "b1", Alive), member("d", "b1", Dead)}}
	view.Table.Slots = slices.Repeat([]ring.Slot{{Owner: "a", Follower: "b"}}, 4)
	cfg := &Config{Replicas: 3, InSync: func(part uint32) []string { return []string{"a", "b", "c"}[:part] }}
	if got, want := *replicationStatus(view, cfg), (ReplicationStatus{Wanted: 2, UnderReplicated: 3, Unreplicated: 2}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
