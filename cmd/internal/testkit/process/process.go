// Package process runs nodes, and other programs, as processes of their own, and finds ports for them.
package process

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// clockTick is the unit of the times in /proc/PID/stat. It has been a hundredth of a second on every Linux for ages.
const clockTick = 10 * time.Millisecond

// Process is a program that was started. It dies with this process, whatever happens to this one.
type Process struct {
	Log    string // file of its output
	cmd    *exec.Cmd
	exited chan struct{}
}

// Start starts a program. Its output is appended to a file.
func Start(log string, line ...string) (*Process, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	p := &Process{Log: log, cmd: exec.Command(line[0], line[1:]...), exited: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = out, out
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		p.cmd.Wait()
		close(p.exited)
	}()
	return p, nil
}

// Exited is closed when the process has ended.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Signal signals the process.
func (p *Process) Signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

// Stop ends the process, gently first, and waits for its end.
func (p *Process) Stop() {
	p.Signal(syscall.SIGTERM)
	select {
	case <-p.exited:
	case <-time.After(10 * time.Second):
		p.Signal(syscall.SIGKILL)
		<-p.exited
	}
}

// StopGracefully asks the process to stop, and returns all CPU time that it has used. It fails unless the exit status is 0.
func (p *Process) StopGracefully(ctx context.Context) (time.Duration, error) {
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return 0, p.gone(err)
	}
	select {
	case <-p.exited:
	case <-ctx.Done():
		return 0, fmt.Errorf("process %d has not stopped: %w", p.PID(), ctx.Err())
	}
	state := p.cmd.ProcessState
	if !state.Success() {
		return 0, p.Alive()
	}
	return state.UserTime() + state.SystemTime(), nil
}

// Alive returns an error with the end of the log when the process has ended.
func (p *Process) Alive() error {
	select {
	case <-p.exited:
		text, _ := os.ReadFile(p.Log)
		text = text[max(0, len(text)-2000):]
		return fmt.Errorf("process %d ended: %s; the end of %s:\n%s", p.cmd.Process.Pid, p.cmd.ProcessState, p.Log, text)
	default:
		return nil
	}
}

// CPU is the time that the process has used so far, in user and system mode.
func (p *Process) CPU() (time.Duration, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
	if err != nil {
		return 0, p.gone(err)
	}
	return parseCPU(text)
}

// CPUOf returns the CPU time that a process has used, and whether any of its threads is running, waiting for a CPU or waiting for a disk.
func CPUOf(pid int) (used time.Duration, busy bool, err error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, false, err
	}
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	for _, path := range threads {
		text, _ := os.ReadFile(path) // the thread may have ended
		state := text[bytes.LastIndexByte(text, ')')+1:]
		busy = busy || bytes.HasPrefix(state, []byte(" R")) || bytes.HasPrefix(state, []byte(" D"))
	}
	used, err = parseCPU(stat)
	return used, busy, err
}

// parseCPU takes utime and stime, fields 14 and 15, out of a stat line. The second field may hold blanks and brackets.
func parseCPU(stat []byte) (time.Duration, error) {
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) < 13 {
		return 0, fmt.Errorf("stat line not understood: %s", stat)
	}
	user, err1 := strconv.ParseInt(fields[11], 10, 64)
	system, err2 := strconv.ParseInt(fields[12], 10, 64)
	if err1 != nil || err2 != nil {
		return 0, fmt.Errorf("stat line not understood: %s", stat)
	}
	return time.Duration(user+system) * clockTick, nil
}

// Memory is the resident memory of the process, in bytes.
func (p *Process) Memory() (int64, error) { return p.memoryField("VmRSS:") }

// AnonymousMemory is Memory without mapped files, which the kernel can drop.
func (p *Process) AnonymousMemory() (int64, error) { return p.memoryField("RssAnon:") }

func (p *Process) memoryField(name string) (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	if err != nil {
		return 0, p.gone(err)
	}
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, name); ok {
			kb, err := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(rest), " kB"), 10, 64)
			return kb * 1024, err
		}
	}
	return 0, fmt.Errorf("no %s in the status of process %d", name, p.cmd.Process.Pid)
}

func (p *Process) gone(err error) error {
	if ended := p.Alive(); ended != nil {
		return ended
	}
	return err
}
