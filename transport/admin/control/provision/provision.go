// Package provision implements the operations of the control API: apps, keys, namespaces, rules and limits that operators
// change while the cluster runs. They are rows of the partition log: one for each app, one for each scope of limits. What is
// in the configuration is shown and cannot be changed here.
//
//   - provision.go: what a Service needs, and compare and swap of an app's row.
//   - apps.go, keys.go, namespaces.go, rules.go, limits.go: the operations of each resource.
//   - lists.go: the lists of the whole cluster, with their pages and filters.
package provision

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"

	"innkeeper/cluster/clock"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/transport/admin/control"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/limits"
	"innkeeper/transport/limits/enforcer"
	"innkeeper/transport/telemetry/meter"
)

// Log is what a Service needs of the partition log.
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

// Schema checks what operators send as the configuration file is checked.
type Schema interface {
	CheckID(id string) (problem string)
	Capability(given any) (map[string][]string, []control.Problem)
	Namespace(app string, given map[string]any) (Part, []control.Problem)
	KeptNamespace(auth.Namespace) (Part, error)
	// Rule checks a rule against the app's keys, those of the configuration as well.
	Rule(app *auth.App, given map[string]any) (Part, []control.Problem)
	// Conflict reports parts of an app that are each valid but unsafe in combination. It returns nil if there are none.
	Conflict(app *auth.App) *control.Problem
}

// Part is a namespace or a rule, with the keys that it has in the configuration file.
type Part struct {
	ID     string
	Record map[string]any // all of it, as the log keeps it
	Shown  map[string]any // without secrets
}

// App is an app of the configuration.
type App struct {
	ID         string
	Keys       []Key
	Namespaces []Part
	Rules      []Part
}

// Key is a key of the configuration.
type Key struct {
	ID         string
	Capability map[string][]string
	Revocable  bool
	Passive    bool
}

// Config is what a Service is made of.
type Config struct {
	Clock  *clock.Clock // nil: the local clock
	Log    Log
	Apps   Apps
	Limits Limits
	Stats  interface {
		Find(meter.Query) ([]meter.Entry, bool, error)
	}
	Schema  Schema
	Blocks  Blocks
	Tenancy Tenancy
	Lists   Lists

	Accounts Accounts
	// Configured returns an app of the configuration, or nil. IsConfigured is a cheaper test for that.
	Configured   func(id string) *App
	IsConfigured func(id string) bool
	Features     protocol.Gate
	// DialectRules returns the rules that an app's dialect settings generate, without credentials. It may be nil.
	DialectRules func(*auth.App) []Part
	// Adopts says that apps which operators made stay in force when the configuration drops them: see authority.Reload.
	Adopts bool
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

// Service does the operations. It is safe for concurrent use.
type Service struct{ c Config }

// New makes a Service.
func New(c Config) *Service { return &Service{c} }

// Ops are the operations by their id in openapi.json.
func (s *Service) Ops() map[string]control.Op {
	ops := map[string]control.Op{
		"me":                  s.me,
		"listAccounts":        s.listAccounts,
		"listAccountApps":     s.listAccountApps,
		"accountStats":        s.accountStats,
		"listApps":            s.listApps,
		"createApp":           s.createApp,
		"getApp":              s.getApp,
		"updateApp":           s.updateApp,
		"deleteApp":           s.deleteApp,
		"purgeApp":            s.purgeApp,
		"assignApp":           s.assignApp,
		"measureApp":          s.measureApp,
		"exportApp":           s.exportApp,
		"listRemovals":        s.listRemovals,
		"appStats":            s.appStats,
		"listKeys":            s.listKeys,
		"createKey":           s.createKey,
		"getKey":              s.getKey,
		"updateKey":           s.updateKey,
		"revokeKey":           s.revokeKey,
		"deleteKey":           s.deleteKey,
		"listNamespaces":      s.listNamespaces,
		"createNamespace":     s.createNamespace,
		"getNamespace":        s.getNamespace,
		"updateNamespace":     s.updateNamespace,
		"deleteNamespace":     s.deleteNamespace,
		"listRules":           s.listRules,
		"createRule":          s.createRule,
		"getRule":             s.getRule,
		"updateRule":          s.updateRule,
		"deleteRule":          s.deleteRule,
		"listPlans":           s.listPlans,
		"createPlan":          s.createPlan,
		"getPlan":             s.getPlan,
		"updatePlan":          s.updatePlan,
		"deletePlan":          s.deletePlan,
		"listLimits":          s.listLimits,
		"getAppLimits":        func(r *control.Request) (any, error) { return s.getLimits(r, s.appScope) },
		"updateAppLimits":     func(r *control.Request) (any, error) { return s.updateLimits(r, s.appScope) },
		"deleteAppLimits":     func(r *control.Request) (any, error) { return s.deleteLimits(r, s.appScope) },
		"getAccountLimits":    func(r *control.Request) (any, error) { return s.getLimits(r, s.accountScope) },
		"updateAccountLimits": func(r *control.Request) (any, error) { return s.updateLimits(r, s.accountScope) },
		"deleteAccountLimits": func(r *control.Request) (any, error) { return s.deleteLimits(r, s.accountScope) },
	}
	maps.Copy(ops, blockOpsOf(s))
	maps.Copy(ops, s.accountOps())
	s.acceptResponses(ops)
	acceptAblyFields(ops)
	return ops
}

// The values of keptIn and kept_in.
const (
	inFile = "configuration" // read-only here
	inLog  = "log"
)

// row reads an app's row and its version, 0 if there is none.
func (s *Service) row(id string) (app auth.App, version uint64, err error) {
	r, ok := s.c.Log.Row(authority.TableApps, id)
	if !ok {
		return auth.App{ID: id}, 0, nil
	}
	err = json.Unmarshal(r.Value, &app)
	return app, r.Version, err
}

// file returns an app of the configuration, nil if it has none of that id.
func (s *Service) file(id string) *App { return s.c.Configured(id) }

// look reads an app from the configuration and from the log. It is not found if neither has it, nor if what the log has ended with an app of
// the configuration: that is not in force, and no change may bring it back. version is not 0 then.
func (s *Service) look(id string) (file *App, app auth.App, version uint64, err error) {
	file = s.file(id)
	app, version, err = s.lookInLog(id, file != nil)
	return file, app, version, err
}

// lookInLog is look without the app of the configuration.
func (s *Service) lookInLog(id string, configured bool) (app auth.App, version uint64, err error) {
	app, version, err = s.row(id)
	switch {
	case err != nil || configured:
	case version == 0:
		err = control.NotFound("app", id)
	case app.Extends && !(app.Managed && s.c.Adopts):
		err = &control.Error{Status: http.StatusNotFound, Code: 40400, Message: fmt.Sprintf(
			"app %q is not in the configuration, so the objects added to it through the API are inactive; if it was removed permanently, delete them and its data with: innkeeper apps delete %s", id, id)}
	}
	return app, version, err
}

// changeTries is how often a change is retried when others change the same row.
const changeTries = 10

// change applies do to an app's row by compare and swap, and returns when all nodes have applied it.
func (s *Service) change(ctx context.Context, id string, do func(file *App, app *auth.App) error) (auth.App, error) {
	for range changeTries {
		// Read the index first: consecutive requests may reach different nodes.
		if err := s.c.Log.ReadIndex(ctx); err != nil {
			return auth.App{}, err
		}
		file, app, was, err := s.look(id)
		if err != nil {
			return app, err
		}
		app.Extends = file != nil
		hadConflict := s.c.Schema.Conflict(&app) != nil
		if err := do(file, &app); err != nil {
			return app, err
		}
		// An app that already has a conflict must remain manageable.
		if conflict := s.c.Schema.Conflict(&app); conflict != nil && !hadConflict {
			return app, control.Invalid(*conflict)
		}
		app.ModifiedMs = s.c.Clock.Now().UnixMilli()
		version, err := s.swap(ctx, authority.TableApps, id, &app, was)
		if errors.Is(err, tables.ErrExists) {
			continue
		}
		if err != nil {
			return app, err
		}
		return app, s.c.Spread(ctx, authority.TableApps, version)
	}
	return auth.App{}, control.Conflict("too many concurrent changes to app %q; try again", id)
}

func (s *Service) swap(ctx context.Context, table, key string, v any, was uint64) (uint64, error) {
	value, err := json.Marshal(v)
	if err != nil {
		return 0, err
	}
	version, err := s.c.Log.Swap(ctx, tables.Put{Table: table, Key: key, Value: value}, was, false)
	if errors.Is(err, tables.ErrInvalid) {
		return 0, control.Invalid(control.Problem{Message: fmt.Sprintf("the app's settings total %d bytes, which exceeds the limit; remove some, or create another app", len(value))})
	}
	return version, err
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

// decodeMap reads a JSON object and keeps integers exact.
func decodeMap(b []byte) (m map[string]any, err error) {
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	err = d.Decode(&m)
	return m, err
}
