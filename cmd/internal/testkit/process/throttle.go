package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Throttle limits a process to a share of one CPU, as the quota of a container does: it runs until its share of a period is
// used up and then stands still until the next one. Where cgroups cannot be made, the process is stopped and continued by signals.
type Throttle struct {
	p     *Process
	share float64
	group string // cgroup, "" for signals
	home  string // cgroup.procs of the group that the process came from

	mu     sync.Mutex // orders signals
	frozen bool
	stop   chan struct{}
	done   chan struct{}
}

// throttlePeriod is that of the kernel's quotas unless they are configured otherwise.
const throttlePeriod = 100 * time.Millisecond

// throttleGroup begins the names of the cgroups.
const throttleGroup = "innkeeper-throttle-"

// NewThrottle limits a process to share of a CPU, which is less than 1, until Release.
func NewThrottle(p *Process, share float64) *Throttle {
	t := &Throttle{p: p, share: share}
	if t.enterGroup() == nil {
		return t
	}
	t.stop, t.done = make(chan struct{}), make(chan struct{})
	go t.alternate()
	return t
}

// String names the mechanism.
func (t *Throttle) String() string {
	if t.group != "" {
		return "cgroup quota"
	}
	return "SIGSTOP and SIGCONT"
}

// enterGroup moves the process to a cgroup with a quota, of version 2 or 1.
func (t *Throttle) enterGroup() error {
	pid, period := t.p.cmd.Process.Pid, throttlePeriod.Microseconds()
	quota := int64(t.share * float64(period))
	for _, root := range cpuRoots() {
		dir := filepath.Join(root, fmt.Sprint(throttleGroup, pid))
		if os.Mkdir(dir, 0o755) != nil {
			continue
		}
		settings := []struct{ file, text string }{{"cpu.max", fmt.Sprintf("%d %d", quota, period)}}
		if _, err := os.Stat(filepath.Join(dir, "cpu.cfs_quota_us")); err == nil {
			settings = []struct{ file, text string }{{"cpu.cfs_period_us", fmt.Sprint(period)}, {"cpu.cfs_quota_us", fmt.Sprint(quota)}}
		}
		settings = append(settings, struct{ file, text string }{"cgroup.procs", fmt.Sprint(pid)})
		failed := false
		for _, s := range settings {
			failed = failed || writeExisting(filepath.Join(dir, s.file), s.text) != nil
		}
		if !failed {
			t.group, t.home = dir, filepath.Join(root, "cgroup.procs")
			return nil
		}
		os.Remove(dir)
	}
	return fmt.Errorf("no cgroup with a CPU quota can be made")
}

// cpuRoots are this process's cgroups that may have CPU quotas.
func cpuRoots() (roots []string) {
	text, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		switch {
		case len(fields) < 3:
		case fields[1] == "":
			roots = append(roots, filepath.Join("/sys/fs/cgroup", fields[2]))
		case strings.Contains(","+fields[1]+",", ",cpu,"):
			roots = append(roots, filepath.Join("/sys/fs/cgroup", fields[1], fields[2]))
		}
	}
	return roots
}

func writeExisting(file, text string) error {
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	f.Close()
	return err
}

// alternate lets the process run for its share of each period.
func (t *Throttle) alternate() {
	defer close(t.done)
	runs := time.Duration(t.share * float64(throttlePeriod))
	for running := true; ; running = !running {
		d := runs
		if !running {
			d = throttlePeriod - runs
		}
		t.mu.Lock()
		if !t.frozen {
			t.signal(running)
		}
		t.mu.Unlock()
		timer := time.NewTimer(d)
		select {
		case <-timer.C:
		case <-t.p.exited:
			return
		case <-t.stop:
			timer.Stop()
			return
		}
	}
}

func (t *Throttle) signal(run bool) {
	if run {
		t.p.Signal(syscall.SIGCONT)
	} else {
		t.p.Signal(syscall.SIGSTOP)
	}
}

// Freeze stops the process altogether until it is called with false.
func (t *Throttle) Freeze(frozen bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.frozen = frozen
	t.signal(!frozen)
}

// Release ends the limit.
func (t *Throttle) Release() {
	if t.stop != nil {
		close(t.stop)
		<-t.done
	}
	t.Freeze(false)
	if t.group != "" {
		writeExisting(t.home, fmt.Sprint(t.p.cmd.Process.Pid)) // fails when it has ended, which is as good
		os.Remove(t.group)
	}
}

// RemoveThrottles removes the cgroups of throttles that were not released, unless a process is still in them.
func RemoveThrottles() error {
	for _, root := range cpuRoots() {
		dirs, err := filepath.Glob(filepath.Join(root, throttleGroup+"*"))
		if err != nil {
			return err
		}
		for _, dir := range dirs {
			if err := os.Remove(dir); err != nil && !errors.Is(err, syscall.EBUSY) {
				return err
			}
		}
	}
	return nil
}

// Throttled is how often, and for how long altogether, the quota held the process back; zero where the kernel does not count.
func (t *Throttle) Throttled() (times int64, lasted time.Duration) {
	text, _ := os.ReadFile(filepath.Join(t.group, "cpu.stat"))
	for line := range strings.Lines(string(text)) {
		var name string
		var n int64
		fmt.Sscan(line, &name, &n)
		switch name {
		case "nr_throttled":
			times = n
		case "throttled_usec":
			lasted = time.Duration(n) * time.Microsecond
		case "throttled_time":
			lasted = time.Duration(n)
		}
	}
	return times, lasted
}
