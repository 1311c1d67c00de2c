package apiclient

import (
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// TestHomeOfAnotherUser has no selected context, as after su, which may keep a $HOME that its user cannot enter.
func TestHomeOfAnotherUser(t *testing.T) {
	if name, _, err := selectedContext(terminal.Env{Environ: []string{"HOME=/dev/null"}}); name != "" || err != nil {
		t.Errorf("selected %q, %v", name, err)
	}
}
