package node

import (
	"maps"
	"slices"
	"testing"

	"innkeeper/raftstore"
)

// TestReleasedKinds: nodes of commit 579bc3d know these kinds of frames, and no others ever. One that is missing in kindLevels keeps
// every node from starting.
func TestReleasedKinds(t *testing.T) {
	released := []byte{kindToOwner, kindToGateway, kindForward, kindToHost, kindDrain, kindTable, kindFigures, kindMeter, kindLimits, kindWhereabouts, kindAttachments}
	if want := []byte{1, 2, 3, 5, 6, 10, 11, 12, 13, 20, 21}; !slices.Equal(released, want) {
		t.Errorf("released kinds are %v, want %v", released, want)
	}
	for _, kind := range slices.Sorted(maps.Keys(kindLevels)) {
		switch level := raftstore.Level(kindLevels[kind]); {
		case slices.Contains(released, kind) != (level == raftstore.LevelReleased):
			t.Errorf("kind %d has level %d: released nodes know %v", kind, level, released)
		case (kind == kindStored) != (level == raftstore.Level2):
			t.Errorf("kind %d has level %d: kindStored is the only kind that commit 5716b61 added", kind, level)
		case level > raftstore.LevelNewest:
			t.Errorf("kind %d has level %d, this version understands %d", kind, level, raftstore.LevelNewest)
		}
	}
}

// TestVersionsAreShown: nodes announce their versions, and each shows those of all.
func TestVersionsAreShown(t *testing.T) {
	t.Parallel()
	first := run(t, settings(t.TempDir())).ready()
	second := run(t, joining(t.TempDir(), first)).ready()
	for _, r := range []*running{first, second} {
		eventually(t, "the versions of both nodes", func() bool {
			s := r.Status()
			if len(s.Members) != 2 || s.Level != int(raftstore.LevelReleased) || len(s.Older) != 0 {
				return false
			}
			return s.Members[0].Version == "development" && s.Members[1].Version == s.Members[0].Version &&
				s.Members[0].Level == int(raftstore.LevelNewest) && s.Members[1].Level == int(raftstore.LevelNewest)
		})
	}
}
