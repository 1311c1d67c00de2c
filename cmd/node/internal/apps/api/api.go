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
	"crypto/rand"
	"encoding/base64"
	"log/slog"
	"maps"

	"innkeeper/cluster/clock"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/transport/admin/control"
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
	Blocks  Blocks
	Tenancy Tenancy
	Lists   Lists

	Accounts Accounts
	// Sources returns the latest sources of an app, and the version of its row, or 0.
	Sources func(id string) (s definition.Sources, version uint64, err error)
	// WithheldFor returns the account that the configuration names for an app which is withheld, or "".
	WithheldFor func(app string) string
	Features    protocol.Gate
	// Spread returns when all nodes have applied a version of a table.
	Spread func(ctx context.Context, table string, version uint64) error
	Node   string
	// Cluster is the id of the cluster, "" while the node belongs to none.
	Cluster func() string
	// Occupied reports whether an app has occupied or open channels in the log. If it is nil, deleting an app does not wait for its last events.
	Occupied func(app string) bool
	Logger   *slog.Logger // required with Occupied
	// Undelivered counts what waits for each rule of an app; see undelivered. complete is false if a node did not respond. It may be nil.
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
	ops := map[string]control.Op{
		"me":                  appOps{s}.me,
		"listAccounts":        listOps{s}.listAccounts,
		"listAccountApps":     listOps{s}.listAccountApps,
		"accountStats":        appOps{s}.accountStats,
		"listApps":            listOps{s}.listApps,
		"createApp":           appOps{s}.createApp,
		"getApp":              appOps{s}.getApp,
		"updateApp":           appOps{s}.updateApp,
		"deleteApp":           removalOps{s}.deleteApp,
		"purgeApp":            removalOps{s}.purgeApp,
		"assignApp":           removalOps{s}.assignApp,
		"measureApp":          removalOps{s}.measureApp,
		"exportApp":           removalOps{s}.exportApp,
		"listRemovals":        listOps{s}.listRemovals,
		"appStats":            appOps{s}.appStats,
		"listKeys":            keyOps{s}.listKeys,
		"createKey":           keyOps{s}.createKey,
		"getKey":              keyOps{s}.getKey,
		"updateKey":           keyOps{s}.updateKey,
		"revokeKey":           keyOps{s}.revokeKey,
		"deleteKey":           keyOps{s}.deleteKey,
		"listNamespaces":      namespaceOps{s}.listNamespaces,
		"createNamespace":     namespaceOps{s}.createNamespace,
		"getNamespace":        namespaceOps{s}.getNamespace,
		"updateNamespace":     namespaceOps{s}.updateNamespace,
		"deleteNamespace":     namespaceOps{s}.deleteNamespace,
		"listRules":           ruleOps{s}.listRules,
		"createRule":          ruleOps{s}.createRule,
		"getRule":             ruleOps{s}.getRule,
		"updateRule":          ruleOps{s}.updateRule,
		"deleteRule":          ruleOps{s}.deleteRule,
		"listPlans":           planOps{s}.listPlans,
		"createPlan":          planOps{s}.createPlan,
		"getPlan":             planOps{s}.getPlan,
		"updatePlan":          planOps{s}.updatePlan,
		"deletePlan":          planOps{s}.deletePlan,
		"listLimits":          listOps{s}.listLimits,
		"getAppLimits":        func(r *control.Request) (any, error) { return limitOps{s}.getLimits(r, limitOps{s}.appScope) },
		"updateAppLimits":     func(r *control.Request) (any, error) { return limitOps{s}.updateLimits(r, limitOps{s}.appScope) },
		"deleteAppLimits":     func(r *control.Request) (any, error) { return limitOps{s}.deleteLimits(r, limitOps{s}.appScope) },
		"getAccountLimits":    func(r *control.Request) (any, error) { return limitOps{s}.getLimits(r, limitOps{s}.accountScope) },
		"updateAccountLimits": func(r *control.Request) (any, error) { return limitOps{s}.updateLimits(r, limitOps{s}.accountScope) },
		"deleteAccountLimits": func(r *control.Request) (any, error) { return limitOps{s}.deleteLimits(r, limitOps{s}.accountScope) },
	}
	maps.Copy(ops, blockOpsOf(s))
	maps.Copy(ops, accountOpsOf(s))
	maps.Copy(ops, dialectOps{s}.ops())
	acceptResponses(s, ops)
	acceptAblyFields(ops)
	return ops
}

// randomText is n random bytes as letters and digits, - and _, beginning with a letter or digit.
func randomText(n int) string {
	b := make([]byte, n)
	for {
		rand.Read(b)
		if text := base64.RawURLEncoding.EncodeToString(b); text[0] != '-' && text[0] != '_' {
			return text
		}
	}
}
