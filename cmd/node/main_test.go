package node

import (
	"os"
	"testing"

	"innkeeper/cmd/internal/testkit/process"
)

func TestMain(m *testing.M) {
	process.TestsAtOnce(8)
	process.CollectLessOften()
	// For the authority that issues certificates in tests: it looks for proofs without a pause, and each time anew, and refuses no
	// requests at random.
	os.Setenv("PEBBLE_VA_NOSLEEP", "1")
	os.Setenv("PEBBLE_AUTHZREUSE", "0")
	os.Setenv("PEBBLE_WFE_NONCEREJECT", "0")
	os.Exit(m.Run())
}
