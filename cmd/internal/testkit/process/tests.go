package process

import (
	"flag"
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
