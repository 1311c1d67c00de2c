package sim

import (
	"path/filepath"
	"testing"

	"innkeeper/cmd/internal/testkit/mutant"
)

// plantedBugs returns the module's root and the edits of each entry in mutants.
func plantedBugs(t *testing.T) (root string, bugs []mutant.Bug) {
	root, err := filepath.Abs("../../../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range mutants {
		bugs = append(bugs, append(mutant.Bug{{File: b.file, Old: b.old, New: b.new}}, b.also...))
	}
	return root, bugs
}

// TestBugsCanBePlanted fails in the default tier if the source has changed where a bug is planted.
func TestBugsCanBePlanted(t *testing.T) {
	if _, err := mutant.Plant(plantedBugs(t)); err != nil {
		t.Error(err)
	}
}
