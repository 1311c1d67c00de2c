// Package workergroups connects the worker API to a node's partition log, gateway and listeners.
package workergroups

import (
	"context"
	"net/http"

	"innkeeper/archive/stored"
	"innkeeper/channel/host"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/cmd/node/internal/clusterview"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/cmd/node/internal/displacement"
	"innkeeper/cmd/node/internal/netaddr"
	"innkeeper/cmd/node/internal/server"
	"innkeeper/raftstore"
	"innkeeper/raftstore/workers"
	"innkeeper/transport/ably/rest"
	"innkeeper/transport/admin"
	"innkeeper/transport/auth"
	workerapi "innkeeper/transport/backend/workers"
	"innkeeper/transport/backend/workers/jobs"
	"innkeeper/transport/control/paging"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway"
	"innkeeper/transport/pusher/names"
	"innkeeper/transport/web/handshake"
)

// Config holds the dependencies of worker groups.
type Config struct {
	View    *clusterview.View
	Keys    *auth.Keys
	Gateway *gateway.Gateway
	Host    *host.Host
	REST    *rest.Handler
	Server  *server.Server
	Stale   func() string
	Apps    paging.Source
	// Reserved is work.Config.Reserved.
	Reserved func(app string) bool
	// ServesPusher reports whether an app has Pusher settings.
	ServesPusher func(app string) bool
	// App returns the app that is in effect under an ID.
	App func(id string) *definition.App
	// Stores is workerapi.Config.Stores.
	Stores func(app, channel string) bool
}

// New builds the service, and adds its routes and metrics to the server.
func New(env *component.Env, cfg Config) *workerapi.Service {
	view := cfg.View
	jobAPI := &jobs.API{
		Gateway: cfg.Gateway, Keys: cfg.Keys, Authorize: cfg.REST.Authorize, Fail: cfg.REST.Fail,
		AheadAtRestore: displacement.New(view.Log).AheadAtRestore,
	}
	s := workerapi.New(workerapi.Config{
		Histories: jobAPI, Recording: func(app string) workerapi.Recording { return recordingOf(cfg.App(app)) },
		Log: view.Store.Workers(), Keys: cfg.Keys, Limiters: cfg.Gateway.Admission().Limiters, Mirror: env.Config.Node.IsGateway(),
		Authorize: cfg.REST.Authorize, Fail: cfg.REST.Fail, Dial: view.Cluster.DialForward, CloseEnded: cfg.Gateway.CloseEndedAssignments,
		ClientAddresses: func() []string { return clientAddresses(view.Store.View().Members) }, Reserved: cfg.Reserved, Logger: env.Logger,
		Exchange: cfg.Server.Exchange, Features: view.Log,
		ClusterID: func() string { return view.Store.View().ClusterID }, Stores: cfg.Stores,
		ReportAbsences: func() { view.Store.Workers().ReportAbsences(cfg.Host) },
		FollowDelays:   func(ctx context.Context) { view.Store.Workers().FollowVacatedDelays(ctx, cfg.Host.ReconfigureChannel) },
		Deletions:      func(version uint64) tables.Changes { return deletionsAfter(view.Log, version) },
		PusherSpelling: func(app, prefix string) (string, bool) {
			if !cfg.ServesPusher(app) {
				return "", false
			}
			return names.TranslatePrefix(prefix)
		},
	})
	cfg.Server.HandleClient(func(r *http.Request) bool { return workerapi.Serves(r.URL.Path) && !handshake.Asked(r) }, s)
	cfg.Server.HandleClient(func(r *http.Request) bool { return jobs.Serves(r.URL.Path) && !handshake.Asked(r) }, jobAPI)
	view.Follow(tables.Handler{Table: stored.TableDeletions, Update: jobAPI.ApplyDeletions})
	groups := func(app string) (list []workers.Group) {
		view.Store.Workers().Read(func(state *workers.State) { list = state.Groups(app) })
		return list
	}
	operators := admin.Workers{Groups: groups, Apps: cfg.Apps, Details: s.Details, Stale: cfg.Stale, Leads: view.IsLeader, ParseTerms: s.ParseTerms}
	operators.Control = func(ctx context.Context, op workers.Op, app, group, channel string, change *workers.TermsChange) (any, *errcode.Error) {
		return s.Control(ctx, workerapi.Control{Op: op, App: app, Group: group, Channel: channel, Terms: change})
	}
	cfg.Server.HandleAdmin(operators.Routes()...)
	cfg.Server.Metrics.MustRegisterPerApp(operators.Collector)
	return s
}

func recordingOf(app *definition.App) workerapi.Recording {
	switch {
	case !app.Exists():
		return workerapi.AppAbsent
	case app.Deleting && app.Disabled:
		return workerapi.AppDeleting
	case app.JobEvents:
		return workerapi.Recorded
	}
	return workerapi.NotRecorded
}

func deletionsAfter(log tables.Log, version uint64) tables.Changes {
	if changes, known := log.ChangesAfter(stored.TableDeletions, version); known {
		return changes
	}
	rows, version := log.Rows(stored.TableDeletions)
	return tables.Changes{Written: rows, Version: version, Complete: true}
}

func clientAddresses(members []raftstore.Member) (addrs []string) {
	for _, m := range members {
		if addr := netaddr.Reachable(m.Client, m.Cluster); addr != "" && m.State != raftstore.Dead {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}
