package dispatch

import (
	"context"
	"errors"

	"innkeeper/transport/dispatch/target"
)

// unusableTarget is the target of a rule that cannot run. The rule waits as it does for a target that is down.
type unusableTarget string

func (reason unusableTarget) Send(context.Context, []target.Record) error {
	return &target.Error{Class: target.Retry, Stage: target.Connect, Err: errors.New(string(reason))}
}

func (unusableTarget) Close() error { return nil }
