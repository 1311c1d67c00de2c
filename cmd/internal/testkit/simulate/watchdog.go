package main

import (
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	processes "innkeeper/cmd/internal/testkit/process"
)

const (
	// cpuPerMinute is the CPU time that a run may use per simulated minute.
	cpuPerMinute = 30 * time.Second
	// idleSamples is the number of consecutive samples after which an idle worker counts as deadlocked. A run never waits for real time.
	idleSamples = 30
	// idleCPU is the CPU time per sample that the Go runtime may use in a deadlocked process.
	idleCPU        = 20 * time.Millisecond
	sampleInterval = time.Second
)

// watchdog detects a hung worker from samples of its CPU time, so that a busy machine does not trigger it.
type watchdog struct {
	budget      time.Duration
	first, last time.Duration // CPU time at the start and at the previous sample
	idle        int           // consecutive samples without progress
}

// sample returns the reason why the worker is considered hung, or "". busy means that it is runnable or waits for a disk.
func (w *watchdog) sample(used time.Duration, busy bool) string {
	if w.idle++; busy || used-w.last > idleCPU {
		w.idle = 0
	}
	w.last = used
	switch {
	case used-w.first > w.budget:
		return fmt.Sprintf("it has used more than %v of CPU time", w.budget)
	case w.idle >= idleSamples:
		return fmt.Sprintf("all of its threads have been blocked for %v", idleSamples*sampleInterval)
	}
	return ""
}

// watch sends SIGQUIT to a hung worker, which then prints its goroutines and exits. stop ends the watch and returns the reason, or "". It
// may be called repeatedly. Where /proc is not available, the budget applies to wall time.
func watch(p *os.Process, budget time.Duration) (stop func() string) {
	began := time.Now()
	first, _, noProc := processes.CPUOf(p.Pid)
	w := watchdog{budget: budget, first: first, last: first}
	quit, result := make(chan struct{}), make(chan string, 1)
	go func() {
		defer close(result)
		tick := time.NewTicker(sampleInterval)
		defer tick.Stop()
		for {
			select {
			case <-quit:
				return
			case <-tick.C:
			}
			used, busy, err := processes.CPUOf(p.Pid)
			if noProc != nil {
				used, busy = time.Since(began), true
			} else if err != nil {
				return // the process has ended
			}
			if reason := w.sample(used, busy); reason != "" {
				result <- reason
				p.Signal(syscall.SIGQUIT)
				return
			}
		}
	}()
	return sync.OnceValue(func() string {
		close(quit)
		return <-result
	})
}
