package disk

import (
	"sync"
	"time"
)

// watchdog reports an operation that takes too long. It counts the time in which this process ran: a machine that was suspended,
// or a process that was stopped, in the middle of a write says nothing about the disk.
type watchdog struct {
	step   time.Duration
	report func(passed time.Duration) (done bool)

	mu    sync.Mutex
	timer *time.Timer // nil once the operation has returned
	steps int         // that have passed
}

// watchdogSteps is how many times a watchdog looks before it reports. However long the process stood still, it counts as one step.
const watchdogSteps = 10

// watch calls report when the operation that begins now has not called done within the timeout, and again after each further step
// until report returns true.
func watch(timeout time.Duration, report func(passed time.Duration) (done bool)) *watchdog {
	w := &watchdog{step: timeout / watchdogSteps, report: report}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(w.step, w.look)
	return w
}

func (w *watchdog) look() {
	if passed, late := w.late(); late && w.report(passed) {
		w.done()
	}
}

// late counts a step, and says how much time has passed and whether that is too long. It looks again after the next step.
func (w *watchdog) late() (passed time.Duration, late bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil {
		return 0, false
	}
	w.steps++
	w.timer.Reset(w.step)
	return time.Duration(w.steps) * w.step, w.steps >= watchdogSteps
}

func (w *watchdog) done() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Stop()
		w.timer = nil
	}
}
