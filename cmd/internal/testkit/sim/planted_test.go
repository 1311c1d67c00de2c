package sim

import (
	"os"
	"path/filepath"
	"testing"

	"innkeeper/cmd/internal/testkit/mutant"
)

// plantedBugs returns the module's root, the entries of its catalog, and their edits.
func plantedBugs(t *testing.T) (root string, entries []mutant.Entry, bugs []mutant.Bug) {
	root, err := filepath.Abs("../../../..")
	if err != nil {
		t.Fatal(err)
	}
	if entries, err = mutant.ReadCatalog(os.DirFS(root)); err != nil || len(entries) == 0 {
		t.Fatalf("found %d planted bugs: %v", len(entries), err)
	}
	for _, e := range entries {
		bugs = append(bugs, e.Bug())
	}
	return root, entries, bugs
}

// TestBugsCanBePlanted fails in the default tier if the source has changed where a bug is planted.
func TestBugsCanBePlanted(t *testing.T) {
	root, _, bugs := plantedBugs(t)
	if _, err := mutant.Plant(root, bugs); err != nil {
		t.Error(err)
	}
}
