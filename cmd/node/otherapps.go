package node

import (
	"innkeeper/cluster/tables"
	"innkeeper/raftstore"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/control/applied"
)

// HasOtherApps reports whether the data directory of a stopped node belongs to a cluster that has apps, but did not get an app from this
// node's own configuration. It returns false if the directory is new or cannot be read.
func HasOtherApps(dataDir, app string) bool {
	id, stored, err := raftstore.ReadTables(dataDir, applied.Table, authority.TableApps)
	if err != nil {
		return false
	}
	var rows []tables.Row
	for _, r := range stored[applied.Table] {
		rows = append(rows, tables.Row{Key: r.Key, Value: r.Value, Version: r.Version})
	}
	s, err := applied.Read(rows)
	if err != nil {
		return false
	}
	if s.Apps != nil {
		return !s.HadApps(id) || !s.Apps.Has(app)
	}
	return !s.HadApps(id) && len(stored[authority.TableApps]) > 0
}
