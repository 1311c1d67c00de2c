//go:build unix

package subprocess

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// orderTimeout is how long a full pipe may block an order before the watchdog is killed and replaced.
	orderTimeout = 2 * time.Second
	// startTimeout bounds the wait for a watchdog's first report.
	startTimeout = time.Minute
	// replaceEvery limits the rate of replacements.
	replaceEvery = time.Second
)

// keeper keeps a watchdog running. It remembers the orders that are in effect, and repeats them to a replacement.
type keeper struct {
	starting   sync.Locker // held while any child is started, because a watchdog must not inherit a command's tag
	warn       func(string)
	broadcasts atomic.Uint64
	closed     chan struct{}
	wg         sync.WaitGroup

	mu       sync.Mutex
	current  *watchdog
	commands map[uint64][]order // by tag
	term     time.Time          // zero without a deadline
	grace    time.Duration
}

// watchdog is a watchdog process and its pipes.
type watchdog struct {
	pid             int
	orders, reports *os.File
	broken          bool // it receives no further orders; guarded by keeper.mu
}

func keepWatchdog(starting sync.Locker, warn func(string)) (*keeper, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	k := &keeper{starting: starting, warn: warn, closed: make(chan struct{}), commands: map[uint64][]order{}}
	first, err := k.start(program)
	if err != nil {
		return nil, err
	}
	k.current = first
	k.wg.Go(func() { k.run(first, runningProgram(program)) })
	return k, nil
}

// start returns when the new watchdog is ready.
func (k *keeper) start(program string) (*watchdog, error) {
	stdin, orders, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer stdin.Close()
	reports, stdout, err := os.Pipe()
	if err != nil {
		orders.Close()
		return nil, err
	}
	w := &watchdog{orders: orders, reports: reports}
	cmd := &exec.Cmd{Path: program, Args: []string{watchdogName}, Env: []string{}, Stdin: stdin, Stdout: stdout, SysProcAttr: &syscall.SysProcAttr{Setpgid: true}}
	k.starting.Lock()
	err = cmd.Start()
	k.starting.Unlock()
	stdout.Close()
	if err == nil {
		w.pid = cmd.Process.Pid
		cmd.Process.Release()
		reports.SetReadDeadline(time.Now().Add(startTimeout))
		err = w.readReport()
		reports.SetReadDeadline(time.Time{})
	}
	if err != nil {
		w.closePipes()
		return nil, err
	}
	return w, nil
}

func (w *watchdog) readReport() error {
	_, err := io.ReadFull(w.reports, make([]byte, 1))
	return err
}

func (w *watchdog) closePipes() {
	w.orders.Close()
	w.reports.Close()
}

// run counts the reports of each watchdog, and replaces it when it ends.
func (k *keeper) run(w *watchdog, program string) {
	for pause := time.After(0); ; pause = time.After(replaceEvery) {
		if w != nil {
			for w.readReport() == nil {
				k.broadcasts.Add(1)
			}
			w.closePipes()
		}
		if !k.await(pause) {
			return
		}
		var err error
		if w, err = k.start(program); err != nil {
			k.warn(fmt.Sprintf("the watchdog process has ended and cannot be replaced, so child processes would outlive a killed worker; retrying: %v", err))
			continue
		}
		k.install(w)
		k.warn("the watchdog process was killed or stopped responding, and has been replaced")
	}
}

// await reports whether the keeper is still open after a pause.
func (k *keeper) await(pause <-chan time.Time) bool {
	select {
	case <-pause:
	case <-k.closed:
	}
	return !k.isClosed()
}

func (k *keeper) isClosed() bool {
	select {
	case <-k.closed:
		return true
	default:
		return false
	}
}

// install makes w the current watchdog, and repeats the orders that are in effect.
func (k *keeper) install(w *watchdog) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.current = w
	for _, orders := range k.commands {
		for _, o := range orders {
			w.send(o)
		}
	}
	if !k.term.IsZero() {
		w.send(k.deadlineOrder())
	}
	if k.isClosed() {
		w.orders.Close()
	}
}

// command sends an order about one command.
func (k *keeper) command(o order) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if o.Verb == remove {
		delete(k.commands, o.Tag)
	} else {
		k.commands[o.Tag] = append(k.commands[o.Tag], o)
	}
	k.current.send(o)
}

func (k *keeper) setDeadline(term time.Time, grace time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.term, k.grace = term, grace
	k.current.send(k.deadlineOrder())
}

func (k *keeper) deadlineOrder() order {
	left := time.Until(k.term)
	return order{Verb: deadline, Term: left, Kill: left + k.grace}
}

// send kills a watchdog that has stopped reading. Closing its pipe instead would make it kill all commands when it wakes up.
func (w *watchdog) send(o order) {
	if w.broken {
		return
	}
	w.orders.SetWriteDeadline(time.Now().Add(orderTimeout))
	err := json.NewEncoder(w.orders).Encode(o)
	w.broken = err != nil
	if errors.Is(err, os.ErrDeadlineExceeded) {
		syscall.Kill(w.pid, syscall.SIGKILL)
	}
}

// close makes the watchdog kill the remaining commands, and waits until it has ended.
func (k *keeper) close() {
	k.mu.Lock()
	if !k.isClosed() {
		close(k.closed)
		k.current.orders.Close()
	}
	k.mu.Unlock()
	k.wg.Wait()
}
