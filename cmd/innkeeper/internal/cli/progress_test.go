package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

func TestProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, err := os.Create(filepath.Join(t.TempDir(), "backup"))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		f.Truncate(4096)
		var out strings.Builder
		r := withProgress(terminal.Env{Stderr: &out}, "reading", f)
		for range 5 {
			r.Read(make([]byte, 1024))
			time.Sleep(6 * time.Second)
		}
		if got, want := out.String(), "reading: 3.0KB of 4.0KB (75%)\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
