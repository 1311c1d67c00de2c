package provision_test

import (
	"context"
	"iter"

	"innkeeper/transport/admin/control/provision"
	"innkeeper/transport/limits"
)

// noApps is a cluster whose accounts have no apps. The operations on accounts are tested with whole nodes, in cmd/node/sharedrules.
type noApps struct{ provision.Accounts }

func (noApps) AwaitRecorded(context.Context, limits.Scope) {}

func (noApps) AppsOf(string) iter.Seq[string] { return func(func(string) bool) {} }
