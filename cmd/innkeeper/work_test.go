//go:build linux

package main

import (
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// runClient runs a client command against the site's node.
func (s site) runClient(t *testing.T, args ...string) *process {
	t.Helper()
	cmd := itself(t, "", args...)
	cmd.Env = append(cmd.Env, "INNKEEPER_URL="+s.client, "INNKEEPER_KEY=demo.root:geheim", "PROGRAM="+cmd.Path)
	return launch(t, cmd)
}

// awaitOutput waits for output that matches a pattern, and returns the submatches.
func (p *process) awaitOutput(pattern string) (match []string) {
	p.t.Helper()
	re := regexp.MustCompile(pattern)
	p.until("output "+pattern, func() bool { match = re.FindStringSubmatch(p.err.String()); return match != nil })
	return match
}

func awaitExit(t *testing.T, pid string) {
	t.Helper()
	until(t, "the end of process "+pid, func() bool {
		stat, err := os.ReadFile("/proc/" + pid + "/stat")
		return err != nil || strings.Contains(string(stat), ") Z ")
	})
}

func TestWork(t *testing.T) {
	t.Parallel()
	s := newSite(t, t.TempDir())
	s.serve(t).ready(s)
	work := func(t *testing.T, group, script string, flags ...string) *process {
		args := append([]string{"work", "--group", group, "--prefix", group + ":", "--lease", "30s"}, flags...)
		return s.runClient(t, append(args, "--", "sh", "-c", script)...)
	}

	t.Run("a process runs while its channel is occupied", func(t *testing.T) {
		const name = `feed:$(exit 1) "x"`
		w := work(t, "feed", `trap 'echo ending >&2; exit' TERM; echo "key=$INNKEEPER_KEY."
			`+beProgram+`=1 "$PROGRAM" publish "$INNKEEPER_CHANNEL" "from $INNKEEPER_FENCING_TOKEN since $INNKEEPER_SINCE_MS"; sleep 1000 & echo "child $!"; wait`)
		watcher := s.runClient(t, "subscribe", "--passive", "--rewind", "1", name)
		user := s.runClient(t, "subscribe", name)
		watcher.awaitOutput(`from \d{16} since \d{13}`)
		child := w.awaitOutput(`\[.*feed:.*\] child (\d+)`)[1]
		w.awaitOutput(`\] key=\.`)
		s.runClient(t, "workers", "feed").refused(exitOK, "running", "active")
		user.kill()
		w.awaitOutput(`\] ending\n(?s:.*)stopped, because the channel was vacated`)
		awaitExit(t, child)
	})

	t.Run("a failed process is restarted, and a finished one is not", func(t *testing.T) {
		w := work(t, "retry", `cd '`+t.TempDir()+`'; test -e once && exit; touch once; exit 7`)
		s.runClient(t, "subscribe", "retry:a")
		w.awaitOutput(`failed with exit status 7(?s:.*)retry:a: finished`)
		until(t, "a finished job", func() bool {
			var group struct{ Finished, Total int }
			s.get(t, "/worker-groups/retry", &group)
			return group.Finished == 1 && group.Total == 0
		})
		s.runClient(t, "workers", "retry").refused(exitOK, "exit status 7")
	})

	t.Run("a drain hands the channel over, and a killed worker leaves no orphans", func(t *testing.T) {
		const script = `trap '' TERM; sleep 1000 & echo "child $!"; wait`
		first := work(t, "drain", script, "--drain-timeout", "200ms", "--stop-timeout", "200ms")
		s.runClient(t, "subscribe", "drain:a")
		child := first.awaitOutput(`child (\d+)`)[1]
		second := work(t, "drain", script)
		second.awaitOutput("connected")
		first.cmd.Process.Signal(syscall.SIGTERM)
		first.refused(exitOK, "draining", "the worker is stopping")
		awaitExit(t, child)
		child = second.awaitOutput(`child (\d+)`)[1]
		second.kill()
		awaitExit(t, child)
	})

	t.Run("bad input", func(t *testing.T) {
		s.runClient(t, "workers", "create", "made", "--prefix", "made:").refused(exitOK, "made:")
		s.runClient(t, "work", "--group", "made", "--prefix", "other:", "--", "true").refused(exitRefused, `has the prefix "made:", not "other:"`)
		s.runClient(t, "work", "--group", "unknown", "--", "true").refused(exitRefused, `no worker group "unknown"`, "--prefix")
		s.runClient(t, "work", "--group", "made", "--", "./no-such-command").refused(exitUsage, `cannot run "./no-such-command"`)
		s.runClient(t, "work", "--group", "made", "--capacity", "0", "--", "true").refused(exitUsage, "--capacity is 0")
		s.runClient(t, "workers", "delete", "made").refused(exitOK)
		s.runClient(t, "workers", "made").refused(exitRefused, `no worker group "made"`)
	})
}
