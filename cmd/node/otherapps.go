package node

import (
	"slices"

	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/internal/apps/applied"
	"innkeeper/cmd/node/internal/apps/tenancy"
	"innkeeper/raftstore"
	"innkeeper/transport/auth/authority"
)

// HasOtherApps reports whether the data directory of a stopped node belongs to a cluster that has apps, but did not get an app from this
// node's own configuration. It returns false if the directory is new or cannot be read.
func HasOtherApps(dataDir, app string) bool {
	id, stored, err := raftstore.ReadTables(dataDir, applied.Table, authority.TableApps, tenancy.Table)
	if err != nil {
		return false
	}
	s, err := applied.Read(tableRows(stored[applied.Table]))
	if err != nil {
		return false
	}
	if s.Apps != nil {
		return !s.HadApps(id) || !s.Apps.Has(app)
	}
	var records tenancy.Records
	records.Update(tables.Changes{Written: tableRows(stored[tenancy.Table]), Complete: true})
	if configured := records.Configured(); len(configured) > 0 {
		return !slices.Contains(configured, app)
	}
	return !s.HadApps(id) && len(stored[authority.TableApps]) > 0
}

func tableRows(rows []raftstore.Row) (list []tables.Row) {
	for _, r := range rows {
		list = append(list, tables.Row{Key: r.Key, Value: r.Value, Version: r.Version})
	}
	return list
}
