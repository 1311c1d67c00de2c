package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/internal/testkit/aged"
	"innkeeper/transport/billing/meter"
)

var largeRestore = flag.Bool("large-restore", false, "run TestRestoreMemory with about 2 GB of past usage")

var highWaterMark = regexp.MustCompile(`VmHWM:\s+(\d+) kB`)

// peakResident includes the program's code, and is 0 after the process has exited. Rusage would include the memory of the parent.
func (p *process) peakResident() (mib int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	if match := highWaterMark.FindSubmatch(status); match != nil {
		kib, _ := strconv.Atoi(string(match[1]))
		return kib >> 10
	}
	return 0
}

func (p *process) peakUntilExit() (mib int) {
	for {
		mib = max(mib, p.peakResident())
		select {
		case <-p.done:
			p.refused(terminal.ExitOK)
			p.t.Log(&p.err)
			return mib
		case <-time.After(5 * time.Millisecond):
		}
	}
}

func TestRestoreMemory(t *testing.T) {
	t.Parallel()
	s, again, archive := storingSite(t), storingSite(t), filepath.Join(t.TempDir(), "backup")
	customers := 8
	if *largeRestore {
		customers = 1300
	}
	original, history := s.serveAged(t, aged.Options{Customers: aged.Busy("old%d", customers)})
	check := func(what string, mib int) {
		t.Logf("%s: %d MiB with %d MB of usage in %d files", what, mib, history.FileBytes/1e6, history.Files)
		if *largeRestore && (mib == 0 || mib >= 170 || history.FileBytes < 1e9) {
			t.Errorf("%s must stay below 170 MiB with at least 1 GB", what)
		}
	}
	check("backup", program(t, "backup", archive, "--admin", s.admin).peakUntilExit())
	original.kill()
	check("restore", program(t, "restore", archive, "--replace", "--data-dir", again.dir).peakUntilExit())

	// A small history would not show in the memory of a process, but it does in the snapshot that the node loads.
	files, _ := filepath.Glob(again.dir + "/snapshots/*/*")
	size := 0
	for _, file := range files {
		size += len(read(t, file))
	}
	if size == 0 || int64(size) > history.FileBytes/10 {
		t.Errorf("the restored snapshot has %d bytes", size)
	}

	restored := again.serve(t).ready(again)
	again.counts(t, 1)
	for start, row := range history.Months["old0"] {
		again.expectOutput(t, fmt.Sprint(row.Counters.Messages()), "usage", "--account", "account-of-old0", "--month", meter.Month.ID(start), "--json")
	}
	succeeds(t, "backup", archive+".again", "--admin", again.admin) // reads every file
	check("the restored node", restored.peakResident())
}
