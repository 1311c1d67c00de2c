//go:build skewed

package node

import (
	"os"
	"strings"
	"sync"
	"time"
)

// skewFile gives a test process a wrong wall clock. The file that CLOCK_SKEW_FILE names contains a duration, such as -90m, and
// may be replaced at any time. A missing file means no skew. Releases are built without this file.
type skewFile struct {
	path string
	mu   sync.Mutex
	read time.Time
	skew time.Duration
}

const skewReadEvery = 50 * time.Millisecond

func init() {
	if path := os.Getenv("CLOCK_SKEW_FILE"); path != "" {
		processSkew = (&skewFile{path: path}).current
	}
}

func (f *skewFile) current() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.read) >= skewReadEvery {
		text, _ := os.ReadFile(f.path)
		f.skew, _ = time.ParseDuration(strings.TrimSpace(string(text)))
		f.read = time.Now()
	}
	return f.skew
}
