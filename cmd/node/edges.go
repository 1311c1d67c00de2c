package node

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/pprof"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"innkeeper/cluster"
	"innkeeper/raftstore"
	"innkeeper/transport/ably"
	"innkeeper/transport/ably/comet"
	"innkeeper/transport/ably/eventstream"
	"innkeeper/transport/ably/rest"
	"innkeeper/transport/admin"
	"innkeeper/transport/admin/overview"
	"innkeeper/transport/arrivals"
	"innkeeper/transport/auth"
	"innkeeper/transport/control"
	"innkeeper/transport/dashboard"
	"innkeeper/transport/errcode"
	"innkeeper/transport/forwarded"
	"innkeeper/transport/gateway"
	"innkeeper/transport/handshake"
	"innkeeper/transport/limits/peraddress"
	"innkeeper/transport/pull"
	"innkeeper/transport/standing"
)

// serve starts the HTTP servers of clients and of the admin API.
func (b *boot) serve(e *ears) {
	guard, certs, proxies := b.node.opts.Resources, b.node.certs, b.trustedProxies()
	b.perAddress = b.newPerAddress(proxies)
	b.clients = b.clientHandler()
	above := func(l net.Listener) net.Listener { return certs.overClients(proxies.Listener(l)) }
	admitted := guard.Sockets(arrivals.Listener{Listener: e.client, Brake: &b.brake}, refusals(certs.clients != nil || certs.issued != nil, above))
	b.listen(above(admitted), handshake.PassOn(proxies.Handler(proxies.Headers(b.clients)), b.gateway.Refuses))
	b.setAdmin() // also without a listener, because other nodes relay requests to it
	if e.admin != nil {
		above := func(l net.Listener) net.Listener { return over(l, certs.admin) }
		b.listen(above(guard.Operators(e.admin, refusals(certs.admin != nil, above))), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*b.admin.Load()).ServeHTTP(w, r) }))
	}
}

// refusals are sent over what lies above a listener if that is TLS.
func refusals(tls bool, above func(net.Listener) net.Listener) func(net.Listener) net.Listener {
	if tls {
		return above
	}
	return nil
}

// trustedProxies are those of the configuration, which was validated.
func (b *boot) trustedProxies() forwarded.Trusted {
	proxies, err := forwarded.ParseTrusted(b.node.cfg.Node.TrustedProxies)
	if err != nil {
		b.log.Error("node.trusted_proxies is ignored", "err", err)
	}
	return proxies
}

// newPerAddress makes what applies the limits of client addresses on both listeners.
func (b *boot) newPerAddress(proxies forwarded.Trusted) *peraddress.Limiter {
	return peraddress.NewLimiter(peraddress.Config{
		Trusted: proxies.Include, Health: healthAt, Logger: b.log,
		PerSecond: func() (connections, requests int) {
			l := b.node.inForce.Load().Limits
			return l.AddressConnections, l.AddressRequests
		},
		Connects: func(r *http.Request) bool {
			return handshake.Asked(r) || eventstream.Serves(r.URL.Path) || b.centrifugo.Connects(r) || comet.Connects(r.URL.Path)
		},
		Wrong: func(key string) bool {
			_, err := b.keys.Authenticate(auth.Credentials{Key: key})
			return err != nil && err.Code == errcode.Unauthorized && b.standing().Known() == nil // where keys may be missing, none is wrong
		},
	})
}

// headerBytes is how much the line and the headers of a request may have, to which net/http adds 4 KiB; more is answered
// with 431. The longest that clients need name 100 channels, or have a token.
const headerBytes = 64 << 10

// listen serves until the boot is closed.
func (b *boot) listen(l net.Listener, h http.Handler) {
	s := &http.Server{
		Handler:           timely(h),
		ReadHeaderTimeout: 10 * time.Second,
		MaxHeaderBytes:    headerBytes,
		IdleTimeout:       2 * time.Minute,
		ErrorLog:          log.New(quiet{b.log}, "", 0),
		ConnContext:       gateway.WithSocket,
	}
	b.servers = append(b.servers, s)
	b.waiting.Go(func() {
		// The cluster closes the listener for requests from gateway nodes when it stops, which is before the server is closed.
		if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			b.log.Error("HTTP server ended", "listen", l.Addr().String(), "err", err)
		}
	})
}

// quiet takes what net/http complains about: clients' mistakes, mostly.
type quiet struct{ log *slog.Logger }

func (q quiet) Write(p []byte) (int, error) {
	q.log.Debug("http", "msg", string(p))
	return len(p), nil
}

// clientHandler is everything on the client listener: WebSocket on any path that asks for an upgrade, pull, REST.
func (b *boot) clientHandler() http.Handler {
	var fixtures rest.Fixtures
	if b.node.cfg.Auth.AppsAPI {
		fixtures = b.meter
	}
	api := rest.New(rest.Config{
		Backend: b.gateway.Channels(), Keys: b.keys, Authority: b.authority, Apps: b.node.cfg.Auth.AppsAPI, Stats: b.meter.Archive,
		Gates: b.limits.Gates, Admission: b.gateway.Admission(), Fixtures: fixtures, Standing: b.standing, Watch: b.watch,
		ServerID: b.node.disk.NodeID(), Logger: b.log, Observe: b.gateway.AnnounceRequest, Tracer: b.node.tracer,
	})
	b.requests, b.centrifugo.countRequest = api.Requests, api.CountRequest
	p := pull.New(pull.Config{
		Source:    pullSource{eventLog{b.store}, b.standing},
		Members:   b.memberEvents,
		Authorize: func(r *http.Request) (string, func() bool, error) { return mayRead(api, b.keys, r) },
		Rule:      b.dispatcher.Wants,
		Watch:     b.watch,
		Logger:    b.log,
	})
	streams := eventstream.New(eventstream.Config{
		Gateway: b.gateway, Authorize: api.Authorize, Refuse: api.Fail, Watch: b.watch,
	})
	guard := b.node.opts.Resources
	connect, stream := guard.Clients(b.gateway.WebSocketHandler(ably.Dialect{Keys: b.keys}), api.Fail), guard.Clients(streams.ServeHTTP, api.Fail)
	request := guard.Bodies(api, api.Fail)
	polling, fail := &comet.Handler{Gateway: b.gateway, Authorize: api.Authorize}, comet.Failing(api.Fail)
	pollConnect, pollRequest := guard.Clients(polling.ServeHTTP, fail), guard.Bodies(polling, fail)
	// No ServeMux: it would redirect channel names with "//" or ".." in them.
	routes := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case handshake.Asked(r):
			connect(w, r)
		case r.URL.Path == healthAt:
			b.serveHealth(w, r)
		case r.URL.Path == "/events":
			p.Events(w, r)
		case r.URL.Path == "/occupied":
			p.Occupied(w, r)
		case r.URL.Path == "/members":
			p.Members(w, r)
		case eventstream.Serves(r.URL.Path):
			stream(w, r)
		case comet.Connects(r.URL.Path):
			pollConnect(w, r)
		case comet.Serves(r.URL.Path):
			pollRequest(w, r)
		default:
			request(w, r)
		}
	})
	return handshake.RefuseBroken(b.withPusher(api.CountRequest, b.perAddress.Clients(b.centrifugo.Handler(b.shareLogRoutes(routes, api.Fail), guard, api.Fail), fail)), api.Fail, b.log)
}

// mayRead authorizes a reader of events: the same right that lists an app's channels. lapsed reports whether its key or token
// has ended since.
func mayRead(api *rest.Handler, keys *auth.Keys, r *http.Request) (app string, lapsed func() bool, err error) {
	id, refusal := api.Authorize(r, func(id auth.Identity) *errcode.Error {
		if !id.Capability.AllowsEverywhere(auth.ChannelMetadata) {
			return auth.Denied(auth.ChannelMetadata, "*")
		}
		return nil
	})
	if refusal != nil {
		return "", nil, refusal
	}
	return id.App, func() bool {
		ends, _ := keys.Ends(&id)
		return keys.Refusal(id.KeyName) != nil || !ends.IsZero() && !keys.Clock.Now().Before(ends)
	}, nil
}

// pullSource is the log as readers of events see it.
type pullSource struct {
	eventLog
	standing func() standing.Standing
}

// Standing implements pull.Source.
func (s pullSource) Standing() standing.Standing { return s.standing() }

// OccupiedPage implements pull.Source.
func (s pullSource) OccupiedPage(asOf uint64, app, prefix string, after *pull.Position, limit int) ([]pull.Channel, *pull.Position, error) {
	var from raftstore.Position
	if after != nil {
		from = raftstore.Position{Hash: after.Hash, App: app, Name: after.Name}
	}
	items, next, err := s.Store.OccupiedPage(asOf, app, prefix, from, limit)
	if errors.Is(err, raftstore.ErrCompacted) {
		err = pull.ErrCompacted
	}
	if err != nil {
		return nil, nil, err
	}
	channels := make([]pull.Channel, len(items))
	for i, it := range items {
		channels[i] = pull.Channel{Name: it.Name, SinceMs: it.SinceMs, Seq: it.Seq}
	}
	if next == nil {
		return channels, nil, nil
	}
	return channels, &pull.Position{Hash: next.Hash, Name: next.Name}, nil
}

// dashboardAt is where the dashboard is, on the admin listener.
const dashboardAt = "/dashboard/"

// clientsAt is where the dashboard connects as clients do, without another origin. Nothing is changed by requests there: pages publish
// over a WebSocket.
const clientsAt = "/client/"

// besideAdmin is what adminHandler serves beside package admin.
var besideAdmin = append(slices.Clip(admin.LiveEndpoints),
	admin.Endpoint{Path: dashboardAt, Is: "the dashboard"},
	admin.Endpoint{Path: control.Prefix + "/apps", Is: "the control API: manage apps, keys, namespaces, rules and limits at run time"},
	admin.Endpoint{Path: "/openapi.json", Is: "the OpenAPI description of the control API"},
	admin.Endpoint{Path: "/debug/pprof/", Is: "profiles of this process"},
	admin.Endpoint{Path: control.AuditPath, Is: "the audit log, newest entry first; parameter limit"},
	admin.Endpoint{Path: clientsAt + "time", Is: "below " + clientsAt + ", the client API (WebSocket and reads) for the dashboard; needs a key or token"},
	admin.Endpoint{Path: control.SessionPath, Is: "the dashboard session; POST with a token signs in, DELETE signs out"},
)

// adminHandler is everything on the admin listener.
func (b *boot) adminHandler() http.Handler {
	reg := prometheus.NewRegistry()
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), admin.NewCollector(b.sources()), admin.AppCollector(b.meter.Open), admin.UsageFilesMissing(b.meter.MissingFiles), admin.AddressCollector(b.perAddress.Stats))
	reg.MustRegister(b.node.certs.began()...)
	reg.MustRegister(admin.MulticastCollector(b.regional.stats))
	if m := b.node.opts.Resources; m != nil {
		reg.MustRegister(admin.ResourceCollector(m.Stats))
	}
	mux := http.NewServeMux()
	cfg := b.node.inForce.Load().Admin
	live := admin.NewLive(admin.LiveConfig{
		Summary: b.overview.Summary, Events: b.overview.Events, Holders: b.overview.Holders, Meter: b.overview.MeterRows, Recent: b.overview.Recent,
		Query: b.overview.Query, Standing: b.standing, Logger: b.log,
		Ended: func() bool { return b.stopping.Load() || !reflect.DeepEqual(b.node.inForce.Load().Admin, cfg) }, // who may read it may have changed
	})
	mux.Handle("/live", live)
	mux.Handle("/channel", live)
	mux.Handle("/meter", live)
	mux.Handle("/recent", live)
	mux.Handle("GET "+clientsAt, http.StripPrefix(strings.TrimSuffix(clientsAt, "/"), b.clients))
	access := accessOf(cfg)
	access.Clock = b.clock
	access.SignedOut = signedOut{partitionLog{b.store}}
	access.Trusted = b.node.opts.TrustAdmin || b.node.cfg.Node.AdminTLS.ClientCAFile != ""
	provisioning := b.newControl()
	ops := provisioning.Ops()
	ops["getUsage"] = b.newUsage(provisioning).Get
	maps.Copy(ops, b.configurationOps())
	maps.Copy(ops, b.dialectOps())
	b.inspector.Extend(ops)
	for id, op := range ops {
		ops[id] = b.whenKnown(op)
	}
	steer, err := control.New(control.Config{Access: access, Ops: ops, Logger: b.log})
	if err != nil {
		panic(err) // the document and the operations are ours
	}
	mux.Handle(control.Prefix+"/", steer)
	mux.Handle("/openapi.json", steer)
	if people := b.signOn(cfg.OIDC, access); people != nil {
		mux.HandleFunc("GET "+control.SignOnPath, people.Start)
		mux.HandleFunc("GET "+control.SignedOnPath, people.Finish)
	}
	mux.Handle(control.SessionPath, access.Session())
	mux.Handle("GET "+control.AuditPath, http.HandlerFunc(b.audit.Serve))
	mux.Handle(dashboardAt, dashboard.SignIn(dashboardAt, access.MayRead, dashboard.New(dashboardAt)))
	// Without these, the mux itself would redirect, and away from a prefix that a proxy has removed.
	for _, dir := range []string{dashboardAt, "/debug/pprof/"} {
		mux.HandleFunc(strings.TrimSuffix(dir, "/"), func(w http.ResponseWriter, r *http.Request) { dashboard.Redirect(w, r, dir) })
	}
	mux.Handle("/", admin.New(admin.Config{
		Version: b.node.release(), Ready: b.readiness, Stale: b.stale,
		Cluster: func() any {
			return struct {
				cluster.Status
				Security admin.Security `json:"security"` // of this node
				Stale    string         `json:"stale,omitempty"`
			}{b.status(), b.node.security(), b.stale()}
		},
		Rules: func() any {
			return struct {
				overview.Rules
				Stale string `json:"stale,omitempty"`
			}{b.overview.Rules(context.Background()), b.stale()}
		},
		Replay: b.replay, List: b.gateway.Channels().List, Operations: b.operations(),
		Stored:      &admin.Stored{Node: b.node.ID(), List: b.storedStats, Largest: b.largestStored, Delete: b.messages.Delete, Backup: b.backupMessages, Deletions: b.deletions, AcceptLoss: b.messages.AcceptLoss},
		Relay:       b.adminRelay,
		Connections: &admin.Connections{Node: b.node.ID(), List: b.gateway.Connections, End: b.gateway.EndConnection}, Beside: besideAdmin, Gatherer: reg, Logger: b.log,
	}))
	// The admin listener is for operators only; a profile is how they and we find out where time and memory go.
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	// The PROXY protocol is not read here: a client on the proxy's own machine would pass for one on this machine. Requests
	// with headers of proxies never do.
	guarded := dashboard.Welcome(dashboardAt, access.Guard(b.audit.Record(access.NameOf, b.restrictAdmin(mux))))
	return b.guard(b.trustedProxies().Handler(control.Limit(b.perAddress.Operators(access, guarded))))
}

// whenKnown has an operation that shows something refused while this node may not know of it yet. Those that change
// something ask the leader anyway.
func (b *boot) whenKnown(op control.Op) control.Op {
	return func(r *control.Request) (any, error) {
		if late := b.standing().Known(); late != nil && r.Method == http.MethodGet {
			return nil, &control.Error{Status: late.StatusCode, Code: late.Code, Message: late.Message}
		}
		return op(r)
	}
}

// version is the module's, as the Go toolchain recorded it.
func version() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info.Main.Version
	}
	return "unknown"
}

// standing says how far this boot may speak for the cluster.
func (b *boot) standing() standing.Standing {
	switch {
	case b.held.Load() && b.cluster.LeaseHeld():
		return standing.InTouch
	case b.caughtUp.Load():
		return standing.CutOff
	}
	return standing.Behind
}

// stale says why what this boot has of the log may be old, or not be all there was; "" while it is in touch.
func (b *boot) stale() string {
	if disk := b.diskMonitor.Status(); disk.Suspended {
		return disk.Reason
	}
	if late := b.standing().Current(); late != nil {
		return late.Message
	}
	return ""
}
