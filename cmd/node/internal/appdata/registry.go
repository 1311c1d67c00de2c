// Package appdata is the registry of everything that an app owns on a cluster. It connects each kind of state to package tenancy, which
// removes a deleted app from all of them.
//
// A new table, snapshot frame or component must join [Registry], or be listed in [Shared] with a reason. A test enforces this.
package appdata

import (
	"context"
	"slices"
	"strings"

	"innkeeper/archive/stored"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/publicguard"
	"innkeeper/raftstore"
	"innkeeper/raftstore/workers"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/centrifugo/revocation"
	"innkeeper/transport/control/tenancy"
	"innkeeper/transport/dispatch/events"
	"innkeeper/transport/limits"
	"innkeeper/transport/limits/enforcer"
	"innkeeper/transport/outbox"
)

// Entry is one kind of state that apps own.
type Entry struct {
	Name string
	// Covers names the places that hold it: "table:NAME" in the partition log, "frame:CONSTANT" of its snapshots, and "component:FIELD" of a
	// node's boot.
	Covers []string

	// An entry has either remove, or a table whose keys name their app.
	remove func(*remover, context.Context, tenancy.Removal) error
	table  string
	owns   func(app, key string) bool
}

// Registry lists what an app owns, in the order of removal.
var Registry = []Entry{
	// Every node derives the app's keys, namespaces, dialects, outboxes and rules, with their attempts, from its definition. Without keys,
	// the app loses its connections, and its channels are vacated and closed. The other entries wait until every node has confirmed that.
	table("definition", authority.TableApps, isApp,
		"component:catalog", "component:reconciler", "component:settings", "component:dialects", "component:delivery", "component:plane",
		"frame:frameOccupied", "frame:frameOpen", "frame:frameUsers", "frame:frameRegions"),
	{Name: "messages and presence history", Covers: []string{"table:" + stored.TableDeletions, "component:storage"}, remove: (*remover).messages},
	{Name: "worker groups and final runs", Covers: []string{"frame:frameWorkers", "component:workers"}, remove: (*remover).workerGroups},
	table("limits", enforcer.Table, func(app, key string) bool { return key == string(limits.AppScope(app)) }, "component:accounting"),
	table("used quotas", enforcer.TableLevels, func(app, key string) bool { return strings.HasPrefix(key, string(limits.AppScope(app))+"/") }),
	{Name: "rule cursors", Covers: []string{"frame:frameHead", "frame:frameRewound"}, remove: (*remover).cursors},
	table("parked events", events.ParkedTable, prefixed("/")),
	{Name: "state events", Covers: []string{"frame:frameEvents", "frame:frameFold", "frame:frameAppFold", "frame:frameWaiting"}, remove: (*remover).events},
	table("outbox checkpoints", outbox.CheckpointTable, prefixed(" ")),
	table("token revocations", authority.TableRevocations, prefixed(".")),
	table("token nonces", authority.TableNonces, prefixed(".")),
	table("blocked users", authority.TableBlocks, prefixed(" ")),
	table("Centrifugo revocations", revocation.Table, prefixed(" ")),
	table("Pusher's public channels", publicguard.Table, isApp),
}

const (
	billing   = "billed usage stays, and each incarnation has its own series"
	noAppData = "holds nothing of apps"
)

// Shared says why the remaining places outlive an app.
var Shared = map[string]string{
	"table:meter": billing, "table:meter-taken": billing, "table:stats": billing, "table:usage": billing, "table:usage-blocks": billing,

	"table:audit":         "records what operators did, including the deletion",
	"table:configuration": "holds the applied file, which no longer has the app",
	"table:incarnations":  "records the removal",

	"table:certificates": noAppData, "table:full-disks": noAppData, "table:member-attributes": noAppData, "table:replicas": noAppData,
	"table:sessions": noAppData, "table:versions": noAppData,

	"frame:frameFloors":   "holds one seq per app ID, which must never decrease",
	"frame:frameBacklogs": noAppData,

	"frame:frameTable": "holds the tables, which are listed one by one",
	"frame:frameEnd":   noAppData, "frame:frameFormer": noAppData, "frame:frameLayout": noAppData, "frame:frameTables": noAppData,

	"component:console": "holds entries only until an operator's next poll",
	"component:view":    "holds the partition log, whose frames and tables are listed one by one",
	"component:brake":   noAppData, "component:env": noAppData, "component:group": noAppData, "component:health": noAppData,
	"component:monitor": noAppData, "component:node": noAppData, "component:observer": noAppData, "component:operator": noAppData,
	"component:regional": noAppData, "component:server": noAppData, "component:shutdown": noAppData, "component:tenancy": noAppData,
}

// table returns the entry for a table whose keys name their app.
func table(name, table string, owns func(app, key string) bool, covers ...string) Entry {
	return Entry{Name: name, Covers: append(covers, "table:"+table), table: table, owns: owns}
}

func isApp(app, key string) bool { return key == app }

// prefixed matches the keys that begin with an app's ID and a separator, which no ID contains.
func prefixed(separator string) func(app, key string) bool {
	return func(app, key string) bool { return strings.HasPrefix(key, app+separator) }
}

// remover holds what the entries need.
type remover struct {
	log    tenancy.Log
	store  *raftstore.Store
	stored *stored.Messages
}

func (rm *remover) stores() (list []tenancy.Store) {
	for _, e := range Registry {
		list = append(list, tenancy.Store{Name: e.Name, Remove: func(ctx context.Context, r tenancy.Removal) error {
			if e.remove != nil {
				return e.remove(rm, ctx, r)
			}
			return r.DeleteRows(ctx, rm.log, e.table, func(row tables.Row) bool { return e.owns(r.App, row.Key) })
		}})
	}
	return list
}

func (rm *remover) messages(ctx context.Context, r tenancy.Removal) error {
	if err := r.Fence(); err != nil {
		return err
	}
	return rm.stored.Purge(ctx, r.App, r.EndMs)
}

func (rm *remover) workerGroups(ctx context.Context, r tenancy.Removal) error {
	log := raftstore.WorkerLog{Store: rm.store}
	var commands []workers.Command
	log.Read(func(state *workers.State) {
		for _, g := range state.Groups(r.App) {
			for _, w := range state.Workers(r.App, g.ID) {
				commands = append(commands, workers.Command{Op: workers.OpLeave, App: r.App, Group: g.ID, Worker: w.ID})
			}
			commands = append(commands, workers.Command{Op: workers.OpDelete, App: r.App, Group: g.ID})
		}
	})
	for _, c := range commands { // only the leader can apply them
		if err := r.Fence(); err != nil {
			return err
		}
		if err := log.Apply(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

func (rm *remover) cursors(ctx context.Context, r tenancy.Removal) error {
	for name := range rm.store.Cursors() {
		if !strings.HasPrefix(name, r.App+"/") {
			continue
		}
		if err := r.Fence(); err != nil {
			return err
		}
		if err := rm.store.DropCursor(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

func (rm *remover) events(ctx context.Context, r tenancy.Removal) error {
	last := rm.store.View().LastSeq
	if err := r.Fence(); err != nil {
		return err
	}
	return rm.store.EraseEvents(ctx, r.App, last)
}

// Owns reports whether the removal of an app deletes a row, for the tables whose keys name their app.
func Owns(app, table, key string) bool {
	return slices.ContainsFunc(Registry, func(e Entry) bool { return e.table == table && e.owns(app, key) })
}
