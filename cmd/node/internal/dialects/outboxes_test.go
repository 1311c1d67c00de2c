package dialects

import (
	"testing"

	"innkeeper/raftstore"
)

func TestRestartDoesNotChangeTheKeysOfRows(t *testing.T) {
	var other raftstore.Level
	isUpgraded := upgraded(func() []raftstore.Reader { return []raftstore.Reader{{Level: raftstore.Level5}, {Level: other}} })
	for i, step := range []struct {
		level raftstore.Level
		want  bool
	}{{1, true}, {4, false}, {1, false}, {5, true}, {1, true}, {4, false}} {
		if other = step.level; isUpgraded() != step.want {
			t.Errorf("step %d: upgraded is not %t with a node at level %d", i, step.want, step.level)
		}
	}
}
