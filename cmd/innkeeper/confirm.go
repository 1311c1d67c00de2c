package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
)

// confirmFlags are the flags of destructive commands.
type confirmFlags struct {
	Yes bool `short:"y" help:"Do not ask for confirmation. Without a terminal, the command never asks."`
}

var (
	errDeclined = errors.New("canceled; nothing was changed")
	errAnswered = errors.New("answered")
)

func (f confirmFlags) asks(w world) bool { return !f.Yes && tty(w.stdin) && tty(w.stderr) }

// confirm shows the impact of a command to a person at a terminal, and returns an error unless they agree.
func (f confirmFlags) confirm(w world, impact func(context.Context) string) error {
	if !f.asks(w) {
		return nil
	}
	ctx, cancel := w.untilSignal()
	defer cancel()
	fmt.Fprintf(w.stderr, "%s\nContinue? [y/N] ", impact(ctx))
	answer := ""
	_ = w.eachLine(ctx, 1<<10, func(line []byte) error { // without a line, the answer is no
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

// countConnections describes how many connections match a query of GET /connections.
func (f operatorFlags) countConnections(ctx context.Context, w world, query url.Values) string {
	ctx, cancel := context.WithTimeout(ctx, sideQueryTimeout)
	defer cancel()
	query.Set("limit", "1")
	_, total, missing, err := f.connections(ctx, w, query)
	switch {
	case err != nil:
		return "all connections"
	case missing != nil:
		return "at least " + number(total, "connection")
	}
	return number(total, "connection")
}
