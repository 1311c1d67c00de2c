//go:build unix

package subprocess

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
)

const (
	// watchdogName is the argv[0] that makes the program a watchdog.
	watchdogName = "innkeeper-watchdog"
	// groupPoll is how often a group is checked while its remaining processes stop.
	groupPoll = 10 * time.Millisecond
	// killWait bounds the wait for killed processes.
	killWait = time.Second
)

func init() {
	if os.Args[0] == watchdogName {
		signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
		watch(os.Stdin)
		os.Exit(0)
	}
}

// watch reads lines of a verb and a number: add or remove with a process group, or deadline with nanoseconds from now.
func watch(r io.Reader) {
	type order struct {
		verb   string
		number int64
	}
	orders := make(chan order)
	go func() {
		defer close(orders)
		for {
			var o order
			if _, err := fmt.Fscanln(r, &o.verb, &o.number); err != nil {
				return
			}
			orders <- o
		}
	}()
	groups := map[int64]bool{}
	killAll := func() {
		for group := range groups {
			syscall.Kill(-int(group), syscall.SIGKILL)
		}
		clear(groups)
	}
	defer killAll()
	var deadline <-chan time.Time
	for {
		select {
		case <-deadline:
			killAll()
		case o, open := <-orders:
			switch {
			case !open:
				return
			case o.verb == "add":
				groups[o.number] = true
			case o.verb == "remove":
				delete(groups, o.number)
			default:
				deadline = time.After(time.Duration(o.number))
			}
		}
	}
}

// Supervisor runs commands. It is safe for concurrent use.
type Supervisor struct {
	watchdog *exec.Cmd
	orders   io.WriteCloser
}

// Start starts the watchdog.
func Start() (*Supervisor, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("cannot start the watchdog process: %w", err)
	}
	adoptOrphans()
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // children inherit an ignored signal, but not a handled one
	s := &Supervisor{watchdog: &exec.Cmd{Path: self, Args: []string{watchdogName}, Env: []string{}, SysProcAttr: &syscall.SysProcAttr{Setpgid: true}}}
	if s.orders, err = s.watchdog.StdinPipe(); err == nil {
		err = s.watchdog.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("cannot start the watchdog process: %w", err)
	}
	return s, nil
}

// Close kills the groups that are still running, and ends the watchdog.
func (s *Supervisor) Close() {
	s.orders.Close()
	s.watchdog.Wait()
}

// KillAt replaces the deadline at which all groups are killed, even if this process is suspended.
func (s *Supervisor) KillAt(t time.Time) { fmt.Fprintln(s.orders, "deadline", int64(time.Until(t))) }

// Run runs a command in a process group of its own, and returns its result when the whole group has ended. When ctx ends or the command
// exits, the group receives SIGTERM, and SIGKILL after the grace period. The command's outputs must be files or nil.
func (s *Supervisor) Run(ctx context.Context, cmd *exec.Cmd, grace time.Duration) error {
	cmd.SysProcAttr = groupAttributes()
	if err := cmd.Start(); err != nil {
		return err
	}
	group := cmd.Process.Pid
	fmt.Fprintln(s.orders, "add", group)
	defer fmt.Fprintln(s.orders, "remove", group)
	var err error
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		err = cmd.Wait()
	}()
	select {
	case <-exited:
	case <-ctx.Done():
	}
	syscall.Kill(-group, syscall.SIGTERM)
	if !awaitGroup(group, exited, grace) {
		syscall.Kill(-group, syscall.SIGKILL)
		<-exited
		awaitGroup(group, exited, killWait)
	}
	return err
}

// awaitGroup reports whether the leader and then all other processes of a group have ended within the timeout.
func awaitGroup(group int, leaderExited <-chan struct{}, timeout time.Duration) bool {
	expired := time.After(timeout)
	select {
	case <-leaderExited:
	case <-expired:
		return false
	}
	for {
		if reaped, _ := syscall.Wait4(-group, nil, syscall.WNOHANG, nil); reaped > 0 {
			continue
		}
		if syscall.Kill(-group, 0) != nil {
			return true
		}
		select {
		case <-time.After(groupPoll):
		case <-expired:
			return false
		}
	}
}
