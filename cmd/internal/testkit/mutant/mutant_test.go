package mutant

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const sumSource = `package sum

const limit = 10

func Sum(values ...int) (total int) {
next:
	for _, v := range values {
		if v > limit {
			continue next
		}
		total += v
	}
	return
}

func Reset(n *int) { *n = 0 }
`

const sumTest = `package sum

import "testing"

func TestSum(t *testing.T) {
	n := 1
	if Reset(&n); Sum(n, 2, 30) != 2 {
		t.Errorf("got %d", Sum(n, 2, 30))
	}
}
`

func sumModule(t *testing.T) string {
	root := t.TempDir()
	for name, text := range map[string]string{"go.mod": "module sum\n\ngo 1.26\n", "sum.go": sumSource, "sum_test.go": sumTest} {
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestOneBuildRunsEachBugAlone(t *testing.T) {
	double := Edit{"sum.go", "total += v", "total += 2 * v"}
	build, err := NewBuild(sumModule(t), t.TempDir(), []Bug{
		{{"sum.go", "*n = 0", "*n = 5"}},
		{double},
		{double, {"sum.go", "v > limit", "v < 0"}},
		{}, // with no edit, the other bugs must have no effect
	})
	if err != nil {
		t.Fatal(err)
	}
	for bug, want := range []string{"got 7", "got 4", "got 64", "PASS"} {
		out, passed, err := build.Test(t.Context(), bug, ".", "TestSum")
		if err != nil || passed != (want == "PASS") || !strings.Contains(out, want) {
			t.Errorf("bug %d: passed %v, error %v; want %q in:\n%s", bug, passed, err, want, out)
		}
	}
}

func TestOutdatedEditsAreRefused(t *testing.T) {
	root := sumModule(t)
	for want, edit := range map[string]Edit{
		"occurs 0 times":      {"sum.go", "total -= v", ""},
		"occurs 2 times":      {"sum.go", "limit", ""},
		"not inside the body": {"sum.go", "limit = 10", "limit = 1"},
		"not valid Go":        {"sum.go", "total += v", "total +="},
		"moved.go":            {"moved.go", "total", ""},
	} {
		if _, err := Plant(root, []Bug{{edit}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
