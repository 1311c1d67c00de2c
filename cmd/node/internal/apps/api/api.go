// Package api implements the operations of the control API: apps, keys, namespaces, rules and limits that operators
// change while the cluster runs. They are rows of the partition log: one for each app, one for each scope of limits. What is
// in the configuration is shown and cannot be changed here.
//
//   - api.go: the dependencies, and one handler type for each resource.
//   - store.go: how an app is read, and how its row is edited, validated and swapped.
//   - apps.go, keys.go, namespaces.go, rules.go, limits.go: the operations of each resource.
//   - lists.go: the lists of the whole cluster, with their pages and filters.
package api

import (
	"context"
	"iter"
	"log/slog"
	"maps"

	"innkeeper/channel"
	"innkeeper/cluster/clock"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/transport/admin/control"
	"innkeeper/transport/auth"
	"innkeeper/transport/limits"
	"innkeeper/transport/limits/enforcer"
	"innkeeper/transport/telemetry/meter"
)

// Log is what the operations need of the partition log.
type Log interface {
	tables.Log
	LastSeq() uint64 // of the events
	// RuleProgress returns a rule's committed cursor, and the seq up to which it has no event left to send. Cursors do not move for the
	// events of other apps, so only done can be compared with LastSeq.
	RuleProgress(app, rule string) (cursor, done uint64, ok bool)
}

// Apps are the apps that the node has applied.
type Apps interface {
	App(id string) *definition.App
	AccountOf(app string) string
	Claims(claim string) []*definition.App
}

// Limits are the limits as the node applies them.
type Limits interface {
	Read(limits.Scope) (set limits.Set, version uint64, err error)
	Plans() []limits.Scope
	Entry(limits.Scope) (entry limits.Entry, version uint64, err error)
	Stored(limits.Scope) (entry limits.Entry, version uint64, err error)
	InFile(limits.Scope) (entry limits.Entry, ok bool)
	Prepare(context.Context, limits.Scope, limits.Entry) error
	Usage(limits.Key) enforcer.State
	List(tables.Range) []limits.Scope
	Raised() []limits.Key
	PlanOf(limits.Scope) string
	EachPlanUser(plan string) iter.Seq[limits.Scope]
	CountPlanUsers(plan string) int
	LimitNewApp(ctx context.Context, app string) error
	UnlimitApp(ctx context.Context, app string) error
}

// Config holds the dependencies of the operations.
type Config struct {
	// Retention is that of usage.
	Retention meter.Retention

	Clock  *clock.Clock // nil: the local clock
	Log    Log
	Apps   Apps
	Limits Limits
	Stats  interface {
		Find(meter.Query) ([]meter.Entry, bool, error)
	}
	Blocks    func(app string) []auth.Block // those that this node has applied
	Tenancy   Tenancy
	Directory func() Directory

	Accounts Accounts
	// Sources returns the latest sources of an app, and the version of its row, or 0.
	Sources func(id string) (s definition.Sources, version uint64, err error)
	// KeptLimits is stored.Messages.KeptLimits.
	KeptLimits func(app, namespace string) channel.Persist
	// WithheldFor returns the account that the configuration names for an app which is withheld, or "".
	WithheldFor func(app string) string
	Features    protocol.Gate
	// Spread returns when all nodes have applied a version of a table.
	Spread func(ctx context.Context, table string, version uint64) error
	Node   string
	// Cluster is the id of the cluster, "" while the node belongs to none.
	Cluster func() string
	// Occupied reports whether an app has occupied or open channels in the log.
	Occupied func(app string) bool
	Logger   *slog.Logger
	// Undelivered counts what waits for each rule of an app; see undelivered. complete is false if a node did not respond.
	Undelivered func(ctx context.Context, app string) (byRule map[string]int, complete bool)
}

// The handlers of the resources. They are safe for concurrent use.
type (
	accountOps   struct{ *store }
	tokenOps     struct{ *store }
	appOps       struct{ *store }
	removalOps   struct{ *store }
	keyOps       struct{ *store }
	namespaceOps struct{ *store }
	ruleOps      struct{ *store }
	dialectOps   struct{ *store }
	blockOps     struct{ *store }
	limitOps     struct{ *store }
	planOps      struct{ *store }
	listOps      struct{ *store }
	// Customer answers the requests that customers make with an account token.
	Customer struct{ *store }
)

// NewCustomer returns a Customer.
func NewCustomer(c Config) Customer { return Customer{&store{c}} }

// Ops are the operations by their id in openapi.json.
func Ops(c Config) map[string]control.Op {
	s := &store{c}
	body, page := (*control.Request).Map, (*control.Request).Paging
	ops := map[string]control.Op{
		"me":                  appOps{s}.me,
		"listAccounts":        with(page, listOps{s}.listAccounts),
		"listAccountApps":     with(page, listOps{s}.listAccountApps),
		"accountStats":        appOps{s}.accountStats,
		"listApps":            with(page, listOps{s}.listApps),
		"createApp":           appOps{s}.createApp,
		"getApp":              with(s.appInPath, appOps{s}.getApp),
		"updateApp":           appOps{s}.updateApp,
		"deleteApp":           removalOps{s}.deleteApp,
		"purgeApp":            removalOps{s}.purgeApp,
		"assignApp":           removalOps{s}.assignApp,
		"measureApp":          removalOps{s}.measureApp,
		"exportApp":           removalOps{s}.exportApp,
		"listRemovals":        listOps{s}.listRemovals,
		"appStats":            with(s.appInPath, appOps{s}.appStats),
		"listKeys":            with(s.appInPath, keyOps{s}.listKeys),
		"createKey":           keyOps{s}.createKey,
		"getKey":              with(s.appInPath, keyOps{s}.getKey),
		"updateKey":           keyOps{s}.updateKey,
		"revokeKey":           keyOps{s}.revokeKey,
		"deleteKey":           keyOps{s}.deleteKey,
		"listNamespaces":      with(s.appInPath, namespaceOps{s}.listNamespaces),
		"createNamespace":     with(body, namespaceOps{s}.createNamespace),
		"getNamespace":        with(s.appInPath, namespaceOps{s}.getNamespace),
		"updateNamespace":     with(body, namespaceOps{s}.updateNamespace),
		"deleteNamespace":     namespaceOps{s}.deleteNamespace,
		"listRules":           with(s.appInPath, ruleOps{s}.listRules),
		"createRule":          with(body, ruleOps{s}.createRule),
		"getRule":             with(s.appInPath, ruleOps{s}.getRule),
		"updateRule":          with(body, ruleOps{s}.updateRule),
		"deleteRule":          ruleOps{s}.deleteRule,
		"listDialects":        with(s.appInPath, dialectOps{s}.list),
		"getDialect":          with(s.appInPath, dialectOps{s}.get),
		"setDialect":          dialectOps{s}.set,
		"updateDialect":       dialectOps{s}.update,
		"deleteDialect":       dialectOps{s}.remove,
		"listBlocks":          with(s.appInPath, blockOps{s}.list),
		"setBlock":            with(s.appInPath, blockOps{s}.set),
		"deleteBlock":         with(s.appInPath, blockOps{s}.remove),
		"listPlans":           with(page, planOps{s}.listPlans),
		"createPlan":          with(body, planOps{s}.createPlan),
		"getPlan":             with(page, planOps{s}.getPlan),
		"updatePlan":          with(body, planOps{s}.updatePlan),
		"deletePlan":          planOps{s}.deletePlan,
		"listLimits":          with(page, listOps{s}.listLimits),
		"getAppLimits":        with(limitOps{s}.appScope, limitOps{s}.getLimits),
		"updateAppLimits":     with(limitOps{s}.appScope, limitOps{s}.updateLimits),
		"deleteAppLimits":     with(limitOps{s}.appScope, limitOps{s}.deleteLimits),
		"getAccountLimits":    with(limitOps{s}.accountScope, limitOps{s}.getLimits),
		"updateAccountLimits": with(limitOps{s}.accountScope, limitOps{s}.updateLimits),
		"deleteAccountLimits": with(limitOps{s}.accountScope, limitOps{s}.deleteLimits),
	}
	maps.Copy(ops, accountOpsOf(s))
	acceptResponses(s, ops)
	acceptAblyFields(ops)
	return ops
}

// with returns an operation that reads an argument from the request, and passes it to a handler.
func with[T any](read func(*control.Request) (T, error), handle func(*control.Request, T) (any, error)) control.Op {
	return func(r *control.Request) (any, error) {
		argument, err := read(r)
		if err != nil {
			return nil, err
		}
		return handle(r, argument)
	}
}
