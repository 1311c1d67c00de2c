package process

import (
	"flag"
	"os"
	"runtime/debug"
	"strconv"
	"testing"
)

// TestsAtOnce sets how many parallel tests of this process run at a time, unless the command line does: n, or half of that under
// the race detector. Tests of nodes spend their time waiting, so there may be more of them than CPUs. Call it before m.Run.
func TestsAtOnce(n int) {
	if Raced {
		n /= 2
	}
	flag.Parse()
	const name = "test.parallel"
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == name })
	if !given {
		flag.Set(name, strconv.Itoa(n))
	}
}

// SkipSlow keeps "go test ./..." short. It skips a test unless the build has the tag integration, or the command line selects tests with -run.
func SkipSlow(t *testing.T, reason string) {
	t.Helper()
	if !Integration && flag.Lookup("test.run").Value.String() == "" {
		t.Skip(reason + "; run it with -tags integration, or select it with -run")
	}
}

// SkipClusters is SkipSlow for a test that starts more than one node.
func SkipClusters(t *testing.T, nodes int) {
	t.Helper()
	if nodes > 1 {
		SkipSlow(t, "starts several nodes")
	}
}

// CollectLessOften trades memory for up to a quarter of the CPU time of tests that run whole nodes. It does nothing if GOGC is set, or under
// the race detector, whose shadow memory is several times the heap.
func CollectLessOften() {
	if !Raced && os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
}
