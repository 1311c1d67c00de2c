package api_test

import (
	"context"
	"iter"

	"innkeeper/cmd/node/internal/apps/api"
	"innkeeper/transport/limits"
)

// noApps is a cluster whose accounts have no apps. The operations on accounts are tested with whole nodes, in cmd/node/wholenode.
type noApps struct{ api.Accounts }

func (noApps) AwaitRecorded(context.Context, limits.Scope) {}

func (noApps) AppsOf(string) iter.Seq[string] { return func(func(string) bool) {} }

func (noApps) CatchUp() {}
