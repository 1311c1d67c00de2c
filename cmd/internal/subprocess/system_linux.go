package subprocess

import (
	"bytes"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// tagLimit is the resource limit whose soft value tags the processes of a command. Linux has not enforced it since 2.4.25. Unlike a
// process group, a parent or an environment variable, it survives setsid, a double fork and env -i.
const tagLimit = unix.RLIMIT_LOCKS

// adoptOrphans makes this process the parent of its children's orphans, so that it can reap them even in a container without an init.
func adoptOrphans() { unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }

// runningProgram returns a path to this program's code, even if an upgrade has replaced or removed its file.
func runningProgram(string) string { return "/proc/self/exe" }

// groupAttributes also kills the child if the watchdog dies together with this process.
func groupAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// setTag makes new children inherit a tag until restore is called. If the hard limit forbids that, they are not tagged.
func setTag(tag uint64) (restore func()) {
	var old unix.Rlimit
	if unix.Getrlimit(tagLimit, &old) != nil || unix.Setrlimit(tagLimit, &unix.Rlimit{Cur: tag, Max: old.Max}) != nil {
		return func() {}
	}
	return func() { unix.Setrlimit(tagLimit, &old) }
}

// listProcesses returns the live processes, except for the supervisor, which has a command's tag while it starts that command.
func listProcesses(supervisor int) (all []process) {
	dir, err := os.Open("/proc")
	if err != nil {
		return nil
	}
	defer dir.Close()
	if self, _ := os.Readlink("/proc/self"); self != strconv.Itoa(os.Getpid()) {
		return nil // /proc belongs to another PID namespace
	}
	names, _ := dir.Readdirnames(0)
	buffer := make([]byte, 1024)
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil || pid == supervisor {
			continue
		}
		fd, err := unix.Open("/proc/"+name+"/stat", unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			continue
		}
		n, _ := unix.Read(fd, buffer)
		unix.Close(fd)
		if p, alive := parseStat(buffer[:max(n, 0)]); alive {
			var limit unix.Rlimit
			unix.Prlimit(pid, tagLimit, nil, &limit) // fails for the processes of other users
			p.pid, p.tag = pid, limit.Cur
			all = append(all, p)
		}
	}
	return all
}

// parseStat reads /proc/PID/stat, as described in proc_pid_stat(5). The process's name can contain spaces and parentheses.
func parseStat(stat []byte) (p process, alive bool) {
	const state, parent, group, started = 0, 1, 2, 19
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(fields) <= started || fields[state][0] == 'Z' || fields[state][0] == 'X' {
		return p, false
	}
	p.parent, _ = strconv.Atoi(string(fields[parent]))
	p.group, _ = strconv.Atoi(string(fields[group]))
	p.started, _ = strconv.ParseUint(string(fields[started]), 10, 64)
	return p, true
}
