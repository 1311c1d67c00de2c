package main

import (
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// cpuHalves divides the CPUs that this process may use, so that two groups of processes do not compete, as if they ran on separate
// machines.
type cpuHalves struct {
	all, first, second unix.CPUSet
}

func splitCPUs() (h cpuHalves, err error) {
	if err := unix.SchedGetaffinity(0, &h.all); err != nil {
		return h, err
	}
	total := h.all.Count()
	if total < 2 {
		return h, fmt.Errorf("this benchmark needs at least 2 CPUs, and may use %d", total)
	}
	for cpu := 0; h.first.Count()+h.second.Count() < total; cpu++ {
		switch {
		case !h.all.IsSet(cpu):
		case h.first.Count() < total/2:
			h.first.Set(cpu)
		default:
			h.second.Set(cpu)
		}
	}
	return h, nil
}

// runOn moves all threads of this process to some CPUs. Processes that it starts afterwards inherit them.
func runOn(cpus *unix.CPUSet) error {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return err
	}
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name()) // the kernel names the entries by thread ID
		if err := unix.SchedSetaffinity(id, cpus); err != nil && err != unix.ESRCH {
			return err
		}
	}
	return nil
}
