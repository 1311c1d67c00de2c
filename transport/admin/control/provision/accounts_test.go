package provision_test

import (
	"iter"

	"innkeeper/transport/admin/control/provision"
)

// noApps is a cluster whose accounts have no apps. The operations on accounts are tested with whole nodes, in cmd/node/sharedrules.
type noApps struct{ provision.Accounts }

func (noApps) AppsOf(string) iter.Seq[string] { return func(func(string) bool) {} }
