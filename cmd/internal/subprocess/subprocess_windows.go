package subprocess

import (
	"context"
	"errors"
	"os/exec"
	"time"
)

var errUnsupported = errors.New("this command needs Unix process groups; run it in WSL or a container, or use the HTTP API of worker groups")

// Supervisor is not available on Windows.
type Supervisor struct{}

// Start returns an error.
func Start(func(string)) (*Supervisor, error) { return nil, errUnsupported }

// Close does nothing.
func (*Supervisor) Close() {}

// Broadcasts returns 0.
func (*Supervisor) Broadcasts() uint64 { return 0 }

// SetDeadline does nothing.
func (*Supervisor) SetDeadline(time.Time, time.Duration) {}

// Run returns an error.
func (*Supervisor) Run(context.Context, *exec.Cmd, func() time.Duration) (Result, error) {
	return Result{}, errUnsupported
}
