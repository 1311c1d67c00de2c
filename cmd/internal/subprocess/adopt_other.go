//go:build unix && !linux

package subprocess

import "syscall"

func adoptOrphans() {}

func groupAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
