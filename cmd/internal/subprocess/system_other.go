//go:build unix && !linux

package subprocess

import "syscall"

// On these systems, only the process group of a command is supervised.

func adoptOrphans() {}

func runningProgram(path string) string { return path }

func groupAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func setTag(uint64) (restore func()) { return func() {} }

func listProcesses(int) []process { return nil }
