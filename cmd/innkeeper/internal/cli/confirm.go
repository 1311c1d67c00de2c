package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// confirmFlags are the flags of destructive commands.
type confirmFlags struct {
	Yes bool `short:"y" help:"Do not ask for confirmation. Without a terminal, the command never asks."`
}

var (
	errDeclined = errors.New("canceled; nothing was changed")
	errAnswered = errors.New("answered")
)

func (f confirmFlags) asks(env terminal.Env) bool {
	return !f.Yes && terminal.IsTerminal(env.Stdin) && terminal.IsTerminal(env.Stderr)
}

// confirm shows the impact of a command to a person at a terminal, and returns an error unless they agree.
func (f confirmFlags) confirm(env terminal.Env, impact func(context.Context) string) error {
	if !f.asks(env) {
		return nil
	}
	ctx, cancel := env.UntilSignal()
	defer cancel()
	fmt.Fprintf(env.Stderr, "%s\nContinue? [y/N] ", impact(ctx))
	answer := ""
	_ = env.EachLine(ctx, 1<<10, func(line []byte) error { // without a line, the answer is no
		answer = strings.ToLower(strings.TrimSpace(string(line)))
		return errAnswered
	})
	if answer != "y" && answer != "yes" {
		return errDeclined
	}
	return nil
}

// impactf is an impact that needs no request.
func impactf(format string, args ...any) func(context.Context) string {
	return func(context.Context) string { return fmt.Sprintf(format, args...) }
}

// sideQueryTimeout bounds requests that only add information to a command.
const sideQueryTimeout = 3 * time.Second
