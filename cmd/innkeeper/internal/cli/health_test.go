package cli

import (
	"strings"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

func TestHealthCheckStaysOnItsNode(t *testing.T) {
	for _, c := range []struct{ admin, other, want string }{
		{"localhost:9180", "", "localhost:9180"},
		{"broker-1:8180", "", "127.0.0.1:8180"},
		{"localhost:9180", "INNKEEPER_NODE_ADMIN_LISTEN=:7180", "127.0.0.1:7180"},
		{"localhost:9180", "INNKEEPER_CONFIG=" + t.TempDir() + "/missing.yaml", "127.0.0.1:8180"},
	} {
		var note strings.Builder
		got := checkedAdmin(terminal.Env{Environ: []string{"INNKEEPER_ADMIN=" + c.admin, c.other}, Stderr: &note})
		if got != c.want || strings.Contains(note.String(), "use --admin") != (got != c.admin) {
			t.Errorf("%+v: got %s, with the note %q", c, got, &note)
		}
	}
}
