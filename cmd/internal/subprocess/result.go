package subprocess

import (
	"strconv"
	"syscall"
)

// Result describes how a command exited.
type Result struct {
	Code   int            // the exit status, if Signal is 0
	Signal syscall.Signal // the signal that ended the command's first process
	// Killed is true if the command or one of its descendants was still running at the end of the grace period.
	Killed bool
}

// Success reports whether the command exited with status 0.
func (r Result) Success() bool { return r.Code == 0 && r.Signal == 0 }

// Terminated reports whether the command died of SIGTERM. Shells and the JVM report that as status 143.
func (r Result) Terminated() bool {
	return r.Signal == syscall.SIGTERM || r.Code == 128+int(syscall.SIGTERM)
}

// String uses the same words as os.ProcessState.
func (r Result) String() string {
	if r.Signal != 0 {
		return "signal: " + r.Signal.String()
	}
	return "exit status " + strconv.Itoa(r.Code)
}
