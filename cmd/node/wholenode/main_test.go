package wholenode

import (
	"os"
	"testing"

	processes "innkeeper/cmd/internal/testkit/process"
)

func TestMain(m *testing.M) {
	processes.CollectLessOften()
	os.Exit(m.Run())
}
