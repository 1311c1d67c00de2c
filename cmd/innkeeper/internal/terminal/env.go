package terminal

import (
	"context"
	"io"
	"os"
	"strings"

	"innkeeper/cmd/node/config"
)

// Env is a command's view of its process.
type Env struct {
	Environ        []string
	Stdin          io.Reader // nil for none
	Stdout, Stderr io.Writer
	Signals        <-chan os.Signal
	Hangups        func() <-chan os.Signal // begins to catch SIGHUP, which ends commands that do not call it; nil for tests
	Exit           func(code int)          // ends the process immediately
}

// Variable returns the value of an environment variable.
func (env Env) Variable(name string) string { return config.Variable(env.Environ, name) }

// UntilSignal returns a context that the first signal cancels.
func (env Env) UntilSignal() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		select {
		case <-env.Signals:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// ProgramName returns the command that starts this program again.
func ProgramName() string {
	if strings.Contains(os.Args[0], "go-build") {
		return "go run ./cmd/innkeeper"
	}
	return "innkeeper"
}
