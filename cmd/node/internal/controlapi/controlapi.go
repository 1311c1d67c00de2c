// Package controlapi assembles the operations of the control API.
package controlapi

import (
	"context"
	"maps"

	"innkeeper/cmd/node/internal/accounting"
	"innkeeper/cmd/node/internal/apps"
	"innkeeper/cmd/node/internal/clusterview"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/cmd/node/internal/monitor"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/admin/control"
	"innkeeper/transport/admin/control/provision"
	"innkeeper/transport/admin/control/tenancy"
)

// Config holds the dependencies of an API.
type Config struct {
	View       *clusterview.View
	Catalog    *apps.Catalog
	Accounting *accounting.Accounting
	Monitor    *monitor.Monitor
	Tenancy    *tenancy.Service
	// Undelivered implements provision.Config.Undelivered.
	Undelivered func(ctx context.Context, app string) (byRule map[string]int, complete bool)
}

// API provides the operations on apps, limits, usage and configuration files.
type API struct {
	env *component.Env
	cfg Config
}

// New returns an API.
func New(env *component.Env, cfg Config) *API { return &API{env, cfg} }

// Extend adds the operations to ops. They capture the configuration in effect, so they are rebuilt after each change.
func (a *API) Extend(ops map[string]control.Op) {
	provisioning := a.newProvisioning()
	maps.Copy(ops, provisioning.Ops())
	maps.Copy(ops, provisioning.DialectOps(terms.DialectSchema{File: a.env.Live.AppIndex(), Stored: a.cfg.Catalog.Authority.App, InEffect: &a.cfg.Catalog.Dialects, Features: a.cfg.View.Log}))
	ops["getUsage"] = a.newUsage().Get
	ops["getConfiguration"] = a.getConfiguration
	ops["compareConfiguration"] = func(r *control.Request) (any, error) { return a.applyFile(r, false) }
	ops["applyConfiguration"] = func(r *control.Request) (any, error) { return a.applyFile(r, true) }
}

func (a *API) newProvisioning() *provision.Service {
	view, store := a.cfg.View, a.cfg.View.Store
	schema := terms.Schema{Apps: a.env.Live.AppIndex(), Features: view.Log}
	return provision.New(provision.Config{
		Log: view.Log, Apps: a.cfg.Catalog.Authority, Adopts: a.cfg.Catalog.Adopts(), Schema: schema, Configured: schema.Configured, IsConfigured: schema.Apps.Has,
		Limits: a.cfg.Accounting.Limits, Stats: a.cfg.Accounting.Meter, Spread: view.Tables.Spread, Clock: view.Clock,
		Node: a.env.NodeID, Logger: a.env.Logger, Tenancy: a.cfg.Tenancy, DialectRules: schema.DialectRules, Accounts: a.cfg.Accounting.Customers,
		Features: view.Log,
		Blocks:   provision.Blocks{List: a.cfg.Catalog.Keys.Blocks},
		Cluster:  func() string { return store.View().ClusterID },
		Occupied: store.Channels().HasAny, Undelivered: a.cfg.Undelivered,
		Lists: provision.Lists{
			Directory: func() provision.Directory { return a.cfg.Catalog.Authority.Directory() }, Limits: a.cfg.Accounting.Limits,
			NameOf: func(id string) string {
				app, _ := a.cfg.Catalog.Authority.App(id)
				return app.Name
			},
		},
	})
}
