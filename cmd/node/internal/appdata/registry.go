// Package appdata is the registry of everything that an app owns on a cluster. Deleting, exporting and measuring an app, and erasing
// messages, all walk it.
//
// A new table, snapshot frame or component must join [Registry], or be listed in [Shared] with a reason. A test enforces this.
package appdata

import (
	"context"
	"slices"
	"strings"

	"innkeeper/archive/stored"
	"innkeeper/channel/event"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/internal/apps/applied"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/cmd/node/internal/apps/tenancy"
	"innkeeper/cmd/node/internal/publicguard"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/backend/closures"
	"innkeeper/transport/backend/outbox"
	"innkeeper/transport/billing/accounts"
	"innkeeper/transport/billing/activeusers"
	"innkeeper/transport/billing/quota"
	"innkeeper/transport/centrifugo/revocation"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/deadletter"
	"innkeeper/transport/dispatch/events"
	"innkeeper/transport/dispatch/messages"
	"innkeeper/transport/dispatch/rules"
	"innkeeper/transport/limits"
)

// Entry is one kind of state that apps own.
type Entry struct {
	Name string
	// Covers names the places that hold it: "table:NAME" in the partition log, "frame:CONSTANT" of its snapshots, and "component:FIELD" of a
	// node's boot.
	Covers []string

	remove  func(*remover, context.Context, tenancy.Removal) error
	read    func(rd *reader, ctx context.Context, app string, yield emit) error
	measure func(rd *reader, ctx context.Context, app string) (items, bytes int64, err error) // nil counts what read yields
	erase   func(Erasers, tables.Changes)                                                     // nil if it holds no copies of messages

	// An entry for a table whose keys name their app also has these.
	table string
	keys  keyFormat
}

// Erasers apply the table of deletions to the components that hold copies of messages.
type Erasers struct{ Messages, Attempts func(tables.Changes) }

// Registry lists what an app owns, in the order of removal.
var Registry = []Entry{
	// Every node derives the app's keys, namespaces, dialects, outboxes and rules, with their attempts, from its definition. Without keys,
	// the app loses its connections, and its channels are vacated and closed. The other entries wait until every node has confirmed that.
	table("definition", authority.TableApps, isApp,
		"component:catalog", "component:reconciler", "component:settings", "component:dialects", "component:delivery", "component:plane",
		"component:takeovers",
		"frame:frameOccupied", "frame:frameOpen", "frame:frameUsers", "frame:frameRegions",
	).erasing(func(e Erasers, c tables.Changes) { e.Attempts(c) }),
	{
		Name: "messages and presence history", Covers: []string{"table:" + stored.TableDeletions, "component:storage", "component:retained"},
		remove: (*remover).messages, read: (*reader).messages, measure: (*reader).measureMessages,
		erase: func(e Erasers, c tables.Changes) { e.Messages(c) },
	},
	{ // The leader erases the errors of jobs through the log.
		Name: "worker groups and final runs", Covers: []string{"frame:frameWorkers", "component:workers"},
		remove: (*remover).workerGroups, read: (*reader).workerGroups,
	},
	{ // The hashes beyond the first few hundred are in the table usage-blocks.
		Name: "hashes of active users", Covers: []string{"table:" + activeusers.SetTable},
		remove: (*remover).activeUsers, read: (*reader).activeUsers,
	},
	table("limits", quota.Table, keyFormat{before: string(limits.AppScope(""))}, "component:accounting"),
	table("used quotas", quota.TableLevels, keyFormat{before: string(limits.AppScope("")), separator: "/"}),
	{Name: "rule cursors", Covers: []string{"frame:frameHead", "frame:frameRewound"}, remove: (*remover).cursors, read: (*reader).cursors},
	table("parked events", events.ParkedTable, prefixed("/")),
	table("filters of rules", events.FiltersTable, prefixed("/")),
	table("doubts of rules", events.DoubtsTable, prefixed("/")),
	table("open requests of rules", dispatch.OpenRequestsTable, prefixed("/")),
	table("reported restores", event.RestoreTable, prefixed("/")),
	table("dead letters", deadletter.Table, prefixed("/")), // Erasers.Attempts erases their responses
	table("undelivered counts", messages.CountTable, prefixed("/")),
	{
		Name: "state events", Covers: []string{"frame:frameEvents", "frame:frameFold", "frame:frameAppFold", "frame:frameWaiting"},
		remove: (*remover).events, read: (*reader).events,
	},
	table("outbox checkpoints", outbox.CheckpointTable, prefixed(" ")),
	table("token revocations", authority.TableRevocations, prefixed(".")),
	table("token nonces", authority.TableNonces, prefixed(".")),
	table("blocked users", authority.TableBlocks, prefixed(" ")),
	table("closed channels", closures.Table, prefixed(" ")),
	table("removed users", closures.RemovalsTable, prefixed(" ")), // storage.JobErrorEraser erases their client IDs
	table("Centrifugo revocations", revocation.Table, prefixed(" ")),
	table("Pusher's public channels", publicguard.Table, isApp),
	table("identities of Pusher webhooks", rules.WebhookTable, isApp),
}

// PermissionTables are the tables whose changes can take a permission away from clients. A leader and its members add up their
// versions, so a table can only be added if the previous release never has rows in it.
var PermissionTables = []string{
	tenancy.Table, applied.Table, authority.TableApps, authority.TableRevocations, authority.TableBlocks, revocation.Table, accounts.Table,
	definition.RevokedTable, closures.RemovalsTable,
}

const (
	billing   = "billed usage stays, and each incarnation has its own series"
	noAppData = "holds nothing of apps"
)

// Shared says why the remaining places outlive an app.
var Shared = map[string]string{
	"table:meter": billing, "table:meter-taken": billing, "table:stats": billing, "table:usage": billing, "table:usage-blocks": billing,
	"table:attributions": billing, "table:usage-watermark": noAppData, "table:accounts": noAppData, "table:account-tokens": noAppData,
	"table:usage-coverage": noAppData, "table:active-user-counts": billing,

	"table:audit":           "records what operators did, including the deletion",
	"table:configuration":   "holds the applied file, which no longer has the app",
	"table:revoked-secrets": "a file can define the app and its leaked secrets again",
	"table:incarnations":    "records the removal",

	"table:certificates": noAppData, "table:full-disks": noAppData, "table:member-attributes": noAppData, "table:replicas": noAppData,
	"table:message-store": noAppData, "table:sessions": noAppData, "table:versions": noAppData,
	"table:recovery": noAppData, "table:serials-ahead": noAppData,

	"frame:frameFloors":   "holds one seq per app ID, which must never decrease",
	"frame:frameBacklogs": noAppData, "frame:frameTimelines": noAppData,

	"frame:frameTable": "holds the tables, which are listed one by one",
	"frame:frameEnd":   noAppData, "frame:frameFormer": noAppData, "frame:frameLayout": noAppData, "frame:frameTables": noAppData,

	"component:console": "holds entries only until an operator's next poll",
	"component:view":    "holds the partition log, whose frames and tables are listed one by one",
	"component:brake":   noAppData, "component:env": noAppData, "component:group": noAppData, "component:health": noAppData,
	"component:monitor": noAppData, "component:node": noAppData, "component:observer": noAppData, "component:operator": noAppData,
	"component:regional": noAppData, "component:server": noAppData, "component:shutdown": noAppData, "component:tenancy": noAppData,
}

// table returns the entry for a table whose keys name their app.
func table(name, table string, keys keyFormat, covers ...string) Entry {
	return Entry{
		Name: name, Covers: append(covers, "table:"+table), table: table, keys: keys,
		remove: func(rm *remover, ctx context.Context, r tenancy.Removal) error {
			return r.DeleteRows(ctx, rm.log, table, keys.rows(rm.log, table, r.App))
		},
		read: func(rd *reader, _ context.Context, app string, yield emit) error {
			return emitRows(keys.rows(rd.log, table, app), yield)
		},
	}
}

func (e Entry) erasing(erase func(Erasers, tables.Changes)) Entry {
	e.erase = erase
	return e
}

// keyFormat says where the keys of a table name their app.
type keyFormat struct {
	before    string
	separator string // follows the ID, and no ID contains it; "" if the key ends with the ID
}

var isApp = keyFormat{}

func prefixed(separator string) keyFormat { return keyFormat{separator: separator} }

func (f keyFormat) app(key string) (app string, ok bool) {
	if app, ok = strings.CutPrefix(key, f.before); ok && f.separator != "" {
		app, _, ok = strings.Cut(app, f.separator)
	}
	return app, ok
}

func (f keyFormat) rows(log tables.Log, table, app string) []tables.Row {
	if f.separator != "" {
		return log.Scan(table, tables.Range{Prefix: f.before + app + f.separator})
	}
	if row, ok := log.Row(table, f.before+app); ok {
		return []tables.Row{row}
	}
	return nil
}

// stores connects the Registry to the components of a node.
func stores(rm *remover, rd *reader) (list []tenancy.Store) {
	for _, e := range Registry {
		store := tenancy.Store{
			Name:   e.Name,
			Remove: func(ctx context.Context, r tenancy.Removal) error { return e.remove(rm, ctx, r) },
			Read:   func(ctx context.Context, app string, yield emit) error { return e.read(rd, ctx, app, yield) },
		}
		if e.measure != nil {
			store.Measure = func(ctx context.Context, app string) (int64, int64, error) { return e.measure(rd, ctx, app) }
		}
		list = append(list, store)
	}
	return list
}

// Erase applies the table of deletions to the entries that hold copies of messages.
func (h Erasers) Erase(deletions tables.Changes) {
	for _, e := range Registry {
		if e.erase != nil {
			e.erase(h, deletions)
		}
	}
}

// Owner returns the app whose removal deletes a row, for the tables whose keys name their app.
func Owner(table, key string) (app string, ok bool) {
	if i := slices.IndexFunc(Registry, func(e Entry) bool { return e.table == table }); i >= 0 {
		return Registry[i].keys.app(key)
	}
	return "", false
}

// AffectedClients returns the apps whose clients may have lost a permission through a change of a table. all means every app.
func AffectedClients(table string, changes tables.Changes) (apps []string, all bool) {
	if !slices.Contains(PermissionTables, table) || table == accounts.Table || table == closures.RemovalsTable { // their handlers find the clients
		return nil, false
	}
	if changes.Complete {
		return nil, true
	}
	for key := range changes.Keys {
		app, ok := Owner(table, key)
		if table == tenancy.Table || table == definition.RevokedTable {
			app = key
		} else if !ok {
			return nil, true
		}
		apps = append(apps, app)
	}
	slices.Sort(apps)
	return slices.Compact(apps), false
}
