//go:build integration

package disk

import (
	"errors"
	"math/rand/v2"
	"testing"
)

// TestDirMatchesMemory makes the same random changes to both kinds of disk, and sometimes closes or kills the directory's Session.
func TestDirMatchesMemory(t *testing.T) {
	for seed := range uint64(4) {
		rng, d := rand.New(rand.NewPCG(seed, 1)), &dir{path: t.TempDir()}
		s, model := startSession(t, d), startSession(t, NewMemory())
		for step := range 250 {
			change := nextChange(rng, model)
			must(t, errors.Join(change(s), change(model)))
			if n := rng.IntN(60); n < 2 {
				if n == 0 {
					s.Kill()
				}
				must(t, s.Close())
				s = startSession(t, d)
			}
			if got, want := contentOf(s), contentOf(model); got != want {
				t.Fatalf("seed %d, step %d: %s, want %s", seed, step, got, want)
			}
		}
		must(t, s.Close())
	}
}

func TestPowerCutsLoseNoEntry(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2) {
		must(t, playPowerCuts(t, seed, ""))
	}
	for _, bug := range []string{"no sync", "emptied before the entries are moved"} {
		if playPowerCuts(t, 0, bug) == nil {
			t.Errorf("the planted bug %q was not found", bug)
		}
	}
}
