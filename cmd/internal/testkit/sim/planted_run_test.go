//go:build integration

package sim

import (
	"cmp"
	"flag"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/mutant"
)

var (
	plantedRuns = flag.Int("planted-runs", 1, "how often TestPlantedBugs runs the test of each bug; every run must find it")
	plantedIn   = flag.String("planted-in", "", "only the bugs whose file or test is in one of these comma-separated directories")
)

const simPackage = "./cmd/internal/testkit/sim"

// selected reports whether -planted-in includes a bug.
func selected(b mutant.Entry) bool {
	dirs := strings.Split(*plantedIn, ",")
	return *plantedIn == "" || slices.Contains(dirs, path.Dir(b.File)) || slices.Contains(dirs, path.Clean(cmp.Or(b.In, simPackage)))
}

// TestPlantedBugs shows that the checkers find every bug in the files testdata/bugs.yaml.
func TestPlantedBugs(t *testing.T) {
	if brief() {
		t.Skip("needs a build of its own")
	}
	root, entries, bugs := plantedBugs(t)
	build, err := mutant.NewBuild(root, t.TempDir(), bugs)
	if err != nil {
		t.Fatal(err)
	}
	for i, b := range entries {
		if !selected(b) {
			continue
		}
		t.Run(b.Name, func(t *testing.T) {
			t.Parallel()
			for range *plantedRuns {
				expectFound(t, build, i, b)
			}
		})
	}
}

// expectFound runs the test of a bug once, and checks that it fails for the expected reason.
func expectFound(t *testing.T, build *mutant.Build, index int, b mutant.Entry) {
	began := time.Now()
	out, passed, err := build.Test(t.Context(), index, cmp.Or(b.In, simPackage), b.Pattern())
	if err != nil {
		t.Fatal(err)
	}
	if passed {
		t.Fatalf("%s passes with this bug", b.Run)
	}
	want := cmp.Or(b.Want, `\w+_test\.go:\d+`)
	found := regexp.MustCompile(`(?m)^ *(` + want + `)\d?: .*`).FindString(out)
	if found == "" || !strings.Contains(out, b.Says) {
		t.Fatalf("no violation of %s that says %q in:\n%s", want, b.Says, out)
	}
	t.Logf("found in %.1f s: %s", time.Since(began).Seconds(), strings.TrimSpace(found))
}
