package sim

import (
	"os"
	"runtime/debug"
	"testing"

	processes "innkeeper/cmd/internal/testkit/process"
)

// TestMain collects garbage less often, which saves a quarter of the CPU time. The race detector's shadow memory leaves no room for that.
func TestMain(m *testing.M) {
	if !processes.Raced && os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
	os.Exit(m.Run())
}
