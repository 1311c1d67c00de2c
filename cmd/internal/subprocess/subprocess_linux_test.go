package subprocess

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// script is a shell script under a supervisor. Tests run serially, because a supervisor reaps all children of the process.
type script struct {
	t      *testing.T
	lines  *bufio.Scanner
	stop   context.CancelFunc
	result chan Result
}

func supervise(t *testing.T) *Supervisor {
	if _, err := exec.LookPath("setsid"); err != nil {
		t.Skip(err)
	}
	s, err := Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func run(t *testing.T, s *Supervisor, grace time.Duration, text string) *script {
	from, to, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	from.SetReadDeadline(time.Now().Add(time.Minute))
	ctx, stop := context.WithCancel(context.Background())
	t.Cleanup(func() { stop(); from.Close() })
	sc := &script{t, bufio.NewScanner(from), stop, make(chan Result, 1)}
	cmd := exec.Command("sh", "-c", text)
	cmd.Stdout = to
	go func() {
		defer to.Close()
		result, err := s.Run(ctx, cmd, func() time.Duration { return grace })
		if err != nil {
			t.Error(err)
		}
		sc.result <- result
	}()
	return sc
}

func (s *script) line() string {
	s.t.Helper()
	if !s.lines.Scan() {
		s.t.Fatalf("the output ended: %v", s.lines.Err())
	}
	return s.lines.Text()
}

func exists(pid string) bool {
	_, err := os.Stat("/proc/" + pid)
	return err == nil
}

func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("timed out waiting for ", what)
		}
	}
}

// daemon leaves its session, its parent and its environment, ignores SIGTERM, and prints its ID.
const daemon = `(env -i setsid sh -c 'trap "" TERM; echo $$; exec sleep 1000' &);`

func TestOrphansAreReapedWhileTheCommandRuns(t *testing.T) {
	sc := run(t, supervise(t), time.Minute, `for i in $(seq 50); do (true & echo $!); done; exec sleep 1000`)
	for range 50 {
		pid := sc.line()
		until(t, "the reaping of "+pid, func() bool { return !exists(pid) })
	}
	sc.stop()
	if r := <-sc.result; !r.Terminated() || r.Killed {
		t.Errorf("the result is %+v, want SIGTERM", r)
	}
}

func TestDescendantsEndWithTheirOwnCommand(t *testing.T) {
	s := supervise(t)
	first, second := run(t, s, 10*time.Millisecond, daemon+"exec sleep 1000"), run(t, s, 10*time.Millisecond, daemon+"exec sleep 1000")
	ofFirst, ofSecond := first.line(), second.line()
	first.stop()
	if r := <-first.result; !r.Killed {
		t.Errorf("the result is %+v, although a descendant was killed", r)
	}
	until(t, "the end of the daemon", func() bool { return !exists(ofFirst) })
	if !exists(ofSecond) {
		t.Error("the daemon of another command has ended")
	}
	second.stop()
	<-second.result
}

func TestDescendantsGetTheGracePeriod(t *testing.T) {
	sc := run(t, supervise(t), time.Minute, `(setsid sh -c 'trap "sleep 0.1; echo saved; exit" TERM; echo ready; while :; do sleep 0.02; done' &)
		trap 'exit 3' TERM; echo ready; while :; do sleep 0.02; done`)
	sc.line()
	sc.line()
	sc.stop()
	if r, line := <-sc.result, sc.line(); r != (Result{Code: 3}) || line != "saved" {
		t.Errorf("the result is %+v with the output %q, want status 3 and saved", r, line)
	}
}

func TestWatchdogTerminatesAndThenKills(t *testing.T) {
	s := supervise(t)
	sc := run(t, s, time.Hour, `trap 'echo saving' TERM; `+daemon+`while :; do sleep 0.02; done`)
	pid := sc.line()
	until(t, "SIGTERM", func() bool { s.SetDeadline(time.Now(), time.Hour); return sc.line() == "saving" })
	s.SetDeadline(time.Now(), 0)
	if r := <-sc.result; r.Signal != syscall.SIGKILL {
		t.Errorf("the result is %+v, want SIGKILL", r)
	}
	until(t, "the end of the daemon", func() bool { return !exists(pid) })
}

func TestWatchdogReportsSIGTERM(t *testing.T) {
	s := supervise(t)
	for _, p := range newTable(listProcesses(0)).byParent[os.Getpid()] {
		if line, _ := os.ReadFile("/proc/" + strconv.Itoa(p.pid) + "/cmdline"); string(line) == watchdogName+"\x00" {
			syscall.Kill(p.pid, syscall.SIGTERM)
		}
	}
	until(t, "the report", func() bool { return s.Broadcasts() == 1 })
}

func FuzzParseStat(f *testing.F) {
	f.Add("a) Z (b")
	f.Fuzz(func(t *testing.T, name string) {
		parseStat([]byte(name))
		p, alive := parseStat([]byte("7 (" + name + ") S 5 6 6 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 99 0 0\n"))
		if want := (process{parent: 5, group: 6, started: 99}); p != want || !alive {
			t.Errorf("got %+v, want %+v", p, want)
		}
	})
}
