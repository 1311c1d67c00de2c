package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// earlyBackup was taken from a node of 0.6 with the apps of storingSite, before that node had recorded them.
const earlyBackup = "testdata/backups/early/0.6"

func TestEarlyBackupIsServedOnlyWithItsOwnApps(t *testing.T) {
	t.Parallel()
	for _, same := range []bool{true, false} {
		s := storingSite(t)
		succeeds(t, "restore", earlyBackup+".backup", "--messages", earlyBackup+".messages", "--replace", "--data-dir", s.dir)
		original := read(t, s.file)
		if !same {
			writeText(t, s.file, strings.Replace(original, "id: demo,", "id: demo, account: other,", 1))
		}
		p := s.serve(t)
		p.ready(s)
		if !same {
			s.awaitStatus(t, "innkeeper apps assign demo other")
			writeText(t, s.file, original)
			p.cmd.Process.Signal(syscall.SIGHUP)
			until(t, "acknowledged publish", func() bool { return s.publish("chat:b", "served") })
		}
		var messages []struct{ ID string }
		s.get(t, "/channels/chat:a/messages?end=9000000000000", &messages)
		if len(messages) != 1 {
			t.Errorf("the history is %v", messages)
		}
		until(t, "release of the ID", func() bool { return !strings.Contains(succeeds(t, "apps", "removals", "--admin", s.admin), "demo") })
	}
}

func TestEarlyBackupIsTakenAgain(t *testing.T) {
	t.Parallel()
	const warning = "whose account it does not record"
	wantParts(t, "the dry run", succeeds(t, "restore", "--dry-run", earlyBackup+".backup", "--messages", earlyBackup+".messages"), warning)
	for i, c := range []struct {
		args         string
		early, files int // the number of early backups that the node returns, and of the resulting files
	}{
		{"DIR/b --stale", 1, 1}, {"-", 1, 0}, {"DIR/b", 1000, 1},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			if c.early > 1 {
				needsProcesses(t) // it takes five seconds
			}
			var attempts atomic.Int64
			routes := http.NewServeMux()
			routes.HandleFunc("/backup", func(w http.ResponseWriter, r *http.Request) {
				file := "testdata/backups/0.6"
				if attempts.Add(1) <= int64(c.early) {
					file = earlyBackup
				}
				http.ServeFile(w, r, file+".backup")
			})
			routes.HandleFunc("/backup/messages", func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, earlyBackup+".messages") })
			old := httptest.NewServer(routes)
			defer old.Close()
			dir := t.TempDir()
			code, out, errs := command(strings.Fields("backup --admin " + old.Listener.Addr().String() + " " + strings.ReplaceAll(c.args, "DIR", dir))...)
			files, _ := os.ReadDir(dir)
			if code != terminal.ExitOK || strings.Contains(errs, warning) != (c.early > 1) || len(files) != c.files || attempts.Load() < 2 {
				t.Fatalf("%s: code %d after %d attempts, files %v: %s", c.args, code, attempts.Load(), files, errs)
			}
			if c.args[0] == '-' {
				writeText(t, filepath.Join(dir, "b"), out)
			}
			succeeds(t, "restore", "--dry-run", filepath.Join(dir, "b"))
		})
	}
}
