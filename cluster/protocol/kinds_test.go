package protocol

import (
	"slices"
	"testing"
)

// TestReleasedKinds pins the kinds of each release. A new kind with a released level would be sent to nodes that cannot handle it.
func TestReleasedKinds(t *testing.T) {
	released := map[int][]byte{
		Level1: {1, 2, 3, 5, 6, 10, 11, 12, 13, 20, 21},
		Level2: {22},
		Level3: {30, 34, 40, 44, 60, 62},
		Level4: {69, 76},
	}
	byLevel, names := map[int][]byte{}, map[string]bool{}
	for number, level := range KindLevels() {
		byLevel[level] = append(byLevel[level], number)
		kind := KindOf(number)
		if kind.Level != level || level > LevelNewest || kind.Name == "" || names[kind.Name] {
			t.Errorf("kind %d is %+v; want a unique name and a level of at most %d", number, kind, LevelNewest)
		}
		names[kind.Name] = true
	}
	for level, want := range released {
		if got := slices.Sorted(slices.Values(byLevel[level])); !slices.Equal(got, want) {
			t.Errorf("level %d has the kinds %v, want %v", level, got, want)
		}
	}
	if got := KindOf(0xff); got != (Kind{}) {
		t.Errorf("a reserved number is described as %+v", got)
	}
}
