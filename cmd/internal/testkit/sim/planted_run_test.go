//go:build integration

package sim

import (
	"cmp"
	"regexp"
	"strings"
	"testing"
	"time"

	"innkeeper/cmd/internal/testkit/mutant"
)

// pattern is the value of -run. Go does not split a pattern at a slash inside parentheses, so a single subtest gets none.
func (b bug) pattern() string {
	if test, sub, ok := strings.Cut(b.run, "/"); ok && !strings.Contains(b.run, "|") {
		return "^" + test + "$/^" + sub + "$"
	}
	return "^(" + b.run + ")$"
}

// TestPlantedBugs shows that the checkers find every bug in mutants.
func TestPlantedBugs(t *testing.T) {
	if brief() {
		t.Skip("needs a build of its own")
	}
	root, bugs := plantedBugs(t)
	build, err := mutant.NewBuild(root, t.TempDir(), bugs)
	if err != nil {
		t.Fatal(err)
	}
	for i, b := range mutants {
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			began := time.Now()
			out, passed, err := build.Test(t.Context(), i, cmp.Or(b.in, "./cmd/internal/testkit/sim"), b.pattern())
			if err != nil {
				t.Fatal(err)
			}
			if passed {
				t.Fatalf("%s passes with this bug", b.run)
			}
			want := cmp.Or(b.want, `\w+_test\.go:\d+`)
			found := regexp.MustCompile(`(?m)^ *(` + want + `)\d?: .*`).FindString(out)
			if found == "" || !strings.Contains(out, b.says) {
				t.Fatalf("no violation of %s that says %q in:\n%s", want, b.says, out)
			}
			t.Logf("found in %.1f s: %s", time.Since(began).Seconds(), strings.TrimSpace(found))
		})
	}
}
