package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// appsAre replaces the line with the apps of a site's file.
func (s site) appsAre(t *testing.T, keys ...string) {
	t.Helper()
	old, err := os.ReadFile(s.file)
	if err != nil {
		t.Fatal(err)
	}
	apps := "apps: []"
	if len(keys) > 0 {
		apps = fmt.Sprintf(`apps: [{id: demo, keys: [{key: "demo.%s"}]}]`, strings.Join(keys, `"}, {key: "demo.`))
	}
	lines := strings.Split(string(old), "\n")
	for i, line := range lines {
		if strings.HasPrefix(line, "apps:") {
			lines[i] = apps
		}
	}
	if err := os.WriteFile(s.file, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestRestoredNodeTakesUpItsFile: keys that the file has lost since the backup stay lost, and new ones count. What the control API made
// is as in the backup, and so are the apps when the file has none.
func TestRestoredNodeTakesUpItsFile(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	p := s.serve(t).ready(s)
	s.appsAre(t, "root:geheim", "leaked:geheim")
	for _, args := range [][]string{{"apps", "create", "made"}, {"config", "apply", s.file}} {
		if code, out, errs := command(append(args, "--admin", s.admin)...); code != terminal.ExitOK {
			t.Fatalf("%v: code %d, %s%s", args, code, out, errs)
		}
	}
	backup := filepath.Join(t.TempDir(), "backup")
	if code, out, errs := command("backup", backup, "--admin", s.admin); code != terminal.ExitOK {
		t.Fatalf("code %d, %s%s", code, out, errs)
	}
	p.kill()

	for name, c := range map[string]struct {
		keys        []string
		leaked, new int
	}{
		"with the current file":   {[]string{"root:geheim", "new:geheim"}, http.StatusUnauthorized, http.StatusOK},
		"with a file without any": {nil, http.StatusOK, http.StatusUnauthorized},
	} {
		again := newSite(t, filepath.Join(t.TempDir(), "restored"))
		again.appsAre(t, c.keys...)
		if code, out, errs := command("restore", backup, "--replace", "--data-dir", again.dir); code != terminal.ExitOK {
			t.Fatalf("code %d, %s%s", code, out, errs)
		}
		p := again.serve(t).ready(again)
		for range 2 { // and after another start
			if got := again.answers(t, "demo.leaked:geheim"); got != c.leaked {
				t.Errorf("%s: the key that leaked gets %d, want %d", name, got, c.leaked)
			}
			if got := again.answers(t, "demo.new:geheim"); got != c.new {
				t.Errorf("%s: the new key gets %d, want %d", name, got, c.new)
			}
			if _, out, errs := command("apps", "list", "--admin", again.admin); !strings.Contains(out, "made") {
				t.Errorf("%s: the app of the control API is gone: %s%s", name, out, errs)
			}
			p.stops()
			p = again.serve(t).ready(again)
		}
		p.kill()
	}
}

// TestRestoredUsage: the month of a restore has what was counted before the backup and after it. The node is started twice before, so
// that its last term is above the first one of a new cluster.
func TestRestoredUsage(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.serve(t).ready(s).stops()
	p := s.serve(t).ready(s)
	s.counts(t, 1)
	backup := filepath.Join(t.TempDir(), "backup")
	if code, out, errs := command("backup", backup, "--admin", s.admin); code != terminal.ExitOK {
		t.Fatalf("code %d, %s%s", code, out, errs)
	}
	p.kill()

	again := newSite(t, filepath.Join(t.TempDir(), "restored"))
	if code, out, errs := command("restore", backup, "--replace", "--data-dir", again.dir); code != terminal.ExitOK {
		t.Fatalf("code %d, %s%s", code, out, errs)
	}
	again.serve(t).ready(again)
	again.counts(t, 2)
}

// counts publishes the n-th message and waits until the statistics have all of them.
func (s site) counts(t *testing.T, n int) {
	t.Helper()
	if !s.publish("chat:a", fmt.Sprint("m", n)) {
		t.Fatalf("message %d was not acknowledged", n)
	}
	until(t, fmt.Sprintf("month with %d messages", n), func() bool {
		var months []struct{ Entries map[string]float64 }
		s.get(t, "/stats?v=6&unit=month", &months)
		sum := 0.0 // a month may end meanwhile
		for _, month := range months {
			sum += month.Entries["messages.inbound.rest.messages.count"]
		}
		return sum == float64(n)
	})
}
