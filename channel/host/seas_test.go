//go:build integration

package host

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestSeasOfPublishes(t *testing.T) { playSeas(t, false) }

// What was acknowledged is on disk: it survives that power fails on all nodes at once.
func TestSeasWithBlackouts(t *testing.T) { playSeas(t, true) }

func TestSeasFindDisksThatLie(t *testing.T) {
	out, err := exec.Command(os.Args[0], "-test.run=^TestSeasWithBlackouts$", "-world.lies", "-world.seeds=60").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "--- FAIL: TestSeasWithBlackouts") {
		t.Errorf("messages that were acknowledged before they were on disk are not missed: %v\n%s", err, out)
	}
}

func playSeas(t *testing.T, lasting bool) {
	for seed := *worldFrom; seed < *worldFrom+uint64(*worldSeeds+1)/2; seed++ {
		playSea(t, seed, lasting)
	}
}
