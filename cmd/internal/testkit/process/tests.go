package process

import (
	"flag"
	"os"
	"runtime/debug"
	"strconv"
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

// CollectLessOften trades memory for up to a quarter of the CPU time of tests that run whole nodes. It does nothing if GOGC is set, or under
// the race detector, whose shadow memory is several times the heap.
func CollectLessOften() {
	if !Raced && os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
}
