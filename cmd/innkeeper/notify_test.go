package main

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// systemd is the other end of NOTIFY_SOCKET.
type systemd struct {
	t    *testing.T
	conn *net.UnixConn
	path string
}

func newSystemd(t *testing.T) *systemd {
	t.Helper()
	dir, err := os.MkdirTemp("", "notify") // t.TempDir may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := &systemd{t: t, path: filepath.Join(dir, "s")}
	if s.conn, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: s.path, Net: "unixgram"}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.conn.Close() })
	return s
}

// hears waits for a notification that begins with a text, and returns it. None of those before may begin with one of never.
func (s *systemd) hears(text string, never ...string) string {
	s.t.Helper()
	s.conn.SetReadDeadline(time.Now().Add(patience))
	for b := make([]byte, 4096); ; {
		n, err := s.conn.Read(b)
		if err != nil {
			s.t.Fatalf("no %s: %v", text, err)
		}
		got := string(b[:n])
		if strings.HasPrefix(got, text) {
			return got
		}
		for _, no := range never {
			if strings.HasPrefix(got, no) {
				s.t.Fatalf("%q before %s", got, text)
			}
		}
	}
}

// TestNotifies: systemd learns from a real process when it is ready, reloads and stops.
func TestNotifies(t *testing.T) {
	t.Parallel()
	d := newSystemd(t)
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.environ = []string{"NOTIFY_SOCKET=" + d.path, "WATCHDOG_USEC=600000"}
	p := s.serve(t)
	d.hears("READY=1", "STOPPING")
	d.hears("WATCHDOG=1")
	p.cmd.Process.Signal(syscall.SIGHUP)
	if got := d.hears("RELOADING=1", "READY=1"); !strings.Contains(got, "\nMONOTONIC_USEC=") {
		t.Errorf("a reload without its time, which Type=notify-reload needs: %q", got)
	}
	d.hears("READY=1")
	p.cmd.Process.Signal(syscall.SIGTERM)
	d.hears("STOPPING=1", "READY=1")
	<-p.done
}

// TestNotifiesReadyOnlyWhenReady: units that come after this one may rely on it. The watchdog hears of the node while it starts
// and while it stops, however long that takes.
func TestNotifiesReadyOnlyWhenReady(t *testing.T) {
	d := newSystemd(t)
	var ready atomic.Bool
	s := start(t, []string{"NOTIFY_SOCKET=" + d.path, "WATCHDOG_USEC=300000", "WATCHDOG_PID="}, func(n *fakeNode) {
		n.hang = true
		n.state = func() error {
			if ready.Load() {
				return nil
			}
			return errors.New("no leader\nis known")
		}
	}, "serve", "--config", file(t, goodFile))
	if got := d.hears("STATUS=", "READY=1"); got != "STATUS=Not ready: no leader; is known" {
		t.Errorf("got %q", got)
	}
	d.hears("WATCHDOG=1", "READY=1")
	ready.Store(true)
	d.hears("READY=1")
	s.signals <- syscall.SIGTERM
	d.hears("STOPPING=1")
	d.hears("WATCHDOG=1")
	d.hears("WATCHDOG=1")
	s.nodes[0].fail <- nil
	if code := s.exit(); code != terminal.ExitOK {
		t.Errorf("exit code %d", code)
	}
}

// TestNotifiesNobody: a socket that is gone keeps no node from serving, and another process's watchdog is left alone.
func TestNotifiesNobody(t *testing.T) {
	s := start(t, []string{"NOTIFY_SOCKET=/nowhere/s", "WATCHDOG_USEC=300000", "WATCHDOG_PID=1"}, nil, "serve", "--config", file(t, goodFile))
	until(t, "warning", func() bool { return strings.Contains(s.err.String(), "cannot notify systemd") })
	s.signals <- syscall.SIGTERM
	if code := s.exit(); code != terminal.ExitOK {
		t.Errorf("exit code %d", code)
	}
	if n := strings.Count(s.err.String(), "cannot notify"); n != 1 {
		t.Errorf("%d warnings", n)
	}
}
