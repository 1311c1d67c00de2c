package turn

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

type panickingPart struct{}

func (panickingPart) Run() bool { panic("broken part") }
func (panickingPart) Wake()     {}

func TestAPanicInATurnCannotBeRecovered(t *testing.T) {
	const variable = "TURN_TEST_PANICS"
	if os.Getenv(variable) != "" {
		defer func() { _ = recover() }()
		var turns Turns
		turns.Join(panickingPart{})
		turns.Begin()
		turns.End()
		return
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), variable+"=1")
	if output, err := child.CombinedOutput(); err == nil || !strings.Contains(string(output), "panic: broken part") {
		t.Errorf("the process ended with %v:\n%s", err, output)
	}
}
