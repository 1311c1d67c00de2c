package server

import (
	"context"
	"net/http"
	"net/http/pprof"
	"reflect"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"innkeeper/cluster"
	"innkeeper/cluster/protocol"
	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/logadapter"
	"innkeeper/transport/admin"
	"innkeeper/transport/admin/dashboard"
	"innkeeper/transport/admin/overview"
	"innkeeper/transport/admin/signon"
	"innkeeper/transport/control"
	"innkeeper/transport/egress"
	"innkeeper/transport/web/httpclient"
)

const (
	// dashboardPath is the dashboard on the admin listener.
	dashboardPath = "/dashboard/"
	// ClientAPIPath is where the dashboard uses the client API on the admin listener, to stay within one origin. Only reads and WebSockets
	// are served there.
	ClientAPIPath = "/client/"
)

// endpoints lists the routes that RebuildAdmin adds to those of package admin.
var endpoints = append(slices.Clip(admin.LiveEndpoints),
	admin.Endpoint{Path: dashboardPath, Is: "the dashboard"},
	admin.Endpoint{Path: control.Prefix + "/apps", Is: "the control API: manage apps, keys, namespaces, rules and limits at run time"},
	admin.Endpoint{Path: "/openapi.json", Is: "the OpenAPI description of the control API"},
	admin.Endpoint{Path: "/debug/pprof/", Is: "profiles of this process"},
	admin.Endpoint{Path: ClientAPIPath + "time", Is: "below " + ClientAPIPath + ", the client API (WebSocket and reads) for the dashboard; needs a key or token"},
	admin.Endpoint{Path: control.SessionPath, Is: "the dashboard session; POST with a token signs in, DELETE signs out"},
)

// RebuildAdmin replaces the admin handler with one for the configuration in effect.
func (s *Server) RebuildAdmin() {
	settings := s.env.Live.Load().Admin
	mutualTLS := s.env.Config.Node.AdminTLS.ClientCAFile != ""
	access := AccessOf(settings)
	access.Clock, access.SignedOut, access.Trusted = s.cfg.View.Clock, logadapter.SignedOut{Log: s.cfg.View.Log}, s.cfg.TrustAdmin || mutualTLS
	access.Current = s.access.Load

	mux, index := http.NewServeMux(), slices.Clip(endpoints)
	for _, route := range s.adminRoutes {
		mux.Handle(route.pattern, route.handler)
		index = append(index, route.index...)
	}
	s.addControlAPI(mux, access)
	s.addDashboard(mux, access, settings)
	addProfiles(mux)
	mux.Handle("/", s.adminAPI(index))

	// The PROXY protocol is not accepted here, because a client on the proxy's machine would appear to be local. A request with proxy
	// headers never does.
	h := dashboard.Welcome(dashboardPath, s.env.Resources.OperatorBodies(access.Guard(s.audit.Record(access.NameOf, s.wrapAdmin(mux))), control.Fail))
	h = s.proxies.Handler(control.Limit(s.perAddress.Operators(access, h)))
	if mutualTLS {
		h = s.cfg.Certs.RequireClientCertificate(h)
	}
	s.access.Store(access)
	s.admin.Store(&h)
}

func (s *Server) addControlAPI(mux *http.ServeMux, access *control.Access) {
	ops := map[string]control.Op{}
	for _, extend := range s.extensions {
		extend(ops)
	}
	for id, op := range ops {
		ops[id] = s.whenCaughtUp(op)
	}
	handler, err := control.New(control.Config{Access: access, Ops: ops, Logger: s.env.Logger})
	if err != nil {
		panic(err) // the operations do not match the embedded OpenAPI document
	}
	mux.Handle(control.Prefix+"/", handler)
	mux.Handle("/openapi.json", handler)
}

// whenCaughtUp refuses reads until this node has caught up with the partition log. Writes go through the leader anyway.
func (s *Server) whenCaughtUp(op control.Op) control.Op {
	return func(r *control.Request) (any, error) {
		if late := s.cfg.View.Standing().Known(); late != nil && r.Method == http.MethodGet {
			return nil, &control.Error{Status: late.StatusCode, Code: late.Code, Message: late.Message}
		}
		return op(r)
	}
}

func (s *Server) addDashboard(mux *http.ServeMux, access *control.Access, settings config.Admin) {
	data := s.cfg.Monitor.Overview
	live := admin.NewLive(admin.LiveConfig{
		Summary: data.Summary, Events: data.Events, Holders: data.Holders, Meter: data.MeterRows, Recent: data.Recent, Query: data.Query,
		MetersCluster: func() bool { return s.cfg.View.Log.Active(protocol.ClusterUsage) },
		Standing:      s.cfg.View.Standing, Logger: s.env.Logger, Jobs: s.cfg.View.Store.Workers().Jobs,
		// A stream ends when the admin settings change, because its reader may have lost access.
		Ended: func() bool { return s.cfg.Health.Stopping() || !reflect.DeepEqual(s.env.Live.Load().Admin, settings) },
	})
	for _, path := range []string{"/live", "/channel", "/meter", "/recent"} {
		mux.Handle(path, live)
	}
	mux.Handle("GET "+ClientAPIPath, http.StripPrefix(strings.TrimSuffix(ClientAPIPath, "/"), s.clients))
	if provider := s.signOn(settings.OIDC, access); provider != nil {
		mux.HandleFunc("GET "+control.SignOnPath, provider.Start)
		mux.HandleFunc("GET "+control.SignedOnPath, provider.Finish)
	}
	mux.Handle(control.SessionPath, access.Session())
	handleDirectory(mux, dashboardPath, dashboard.SignIn(dashboardPath, access.MayRead, dashboard.New(dashboardPath)))
}

func addProfiles(mux *http.ServeMux) {
	handleDirectory(mux, "/debug/pprof/", http.HandlerFunc(pprof.Index))
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
}

// handleDirectory also redirects the path without its trailing slash. The mux's own redirect would lose a prefix that a proxy has removed.
func handleDirectory(mux *http.ServeMux, dir string, h http.Handler) {
	mux.Handle(dir, h)
	mux.HandleFunc(strings.TrimSuffix(dir, "/"), func(w http.ResponseWriter, r *http.Request) { dashboard.Redirect(w, r, dir) })
}

func (s *Server) adminAPI(index []admin.Endpoint) http.Handler {
	cfg, stale := s.cfg, s.cfg.Health.Stale
	return admin.New(admin.Config{
		Version: s.env.Release, Ready: cfg.Health.Probe, Stale: stale, Beside: index, Logger: s.env.Logger,
		Gatherer: s.Metrics.All(), Active: func() prometheus.Gatherer { return s.Metrics.Selected(cfg.Monitor.ActiveApps()) },
		Replay: cfg.Operator.Replay, Operations: cfg.Operator.Operations(), Stored: cfg.Storage.Admin(), Relay: cfg.Monitor.Relay,
		List:   cfg.Gateway.InternalChannels().List,
		HasApp: cfg.HasApp,
		Occupied: func(app, channel string) bool {
			_, occupied := cfg.View.Store.Channels().OccupiedSince(app, channel)
			return occupied
		},
		Connections: &admin.Connections{Node: s.env.NodeID, List: cfg.Gateway.ConnectionsOf, AddChannels: cfg.Gateway.AddChannels, End: cfg.Gateway.EndConnection},
		Cluster:     func() any { return s.status(nil) },
		Health:      func(ctx context.Context) any { return s.status(new(cfg.Monitor.Health(ctx))) },
		Rules: func(ctx context.Context, q admin.RulesQuery) (any, string) {
			rules := cfg.Monitor.Overview.Rules(ctx, q)
			return struct {
				overview.Rules
				Stale string `json:"stale,omitempty"`
			}{rules, stale()}, rules.Next
		},
	})
}

// status is the response to GET /cluster.
func (s *Server) status(health *admin.Health) any {
	return struct {
		Health *admin.Health `json:"health,omitempty"`
		cluster.Status
		Security admin.Security `json:"security"` // of this node
		Stale    string         `json:"stale,omitempty"`
	}{health, s.cfg.Monitor.Status(), s.cfg.Security(), s.cfg.Health.Stale()}
}

// AccessOf returns who may use the admin listener, according to validated settings.
func AccessOf(c config.Admin) *control.Access {
	anonymous, err := control.ParseAnonymous(c.Anonymous)
	if err != nil {
		anonymous = control.AnonymousNone
	}
	a := &control.Access{Tokens: c.Tokens, Anonymous: anonymous}
	for _, t := range c.Access {
		role, _ := control.ParseRole(t.Role) // an invalid role has no permissions
		a.Named = append(a.Named, control.Credential{Name: t.Name, Role: role, Token: t.Token})
	}
	return a
}

// signOn returns the single sign-on of the dashboard, or nil if none is configured.
func (s *Server) signOn(c config.AdminOIDC, access *control.Access) *signon.Provider {
	if c.Issuer == "" {
		return nil
	}
	at := strings.TrimSuffix(c.URL, "/")
	access.People, access.SignOn = c.ClientSecret, at+control.SignOnPath
	return signon.New(signon.Config{
		Issuer: c.Issuer, ClientID: c.ClientID, ClientSecret: c.ClientSecret, URL: at + "/", Claim: c.Claim, Values: c.Values, Scopes: c.Scopes, Logger: s.env.Logger,
		Session: access.SignInPerson, Dial: httpclient.TCP(egress.Trusted(s.env.Dial)),
	})
}
