package dialects

import (
	"net/http"

	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/cmd/node/internal/logadapter"
	"innkeeper/cmd/node/internal/publicguard"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/gateway/peraddress"
	"innkeeper/transport/pusher"
	"innkeeper/transport/pusher/httpapi"
	"innkeeper/transport/web/handshake"
)

// Pusher serves the clients and backends of Pusher apps.
type Pusher struct {
	env   *component.Env
	cfg   Config
	count requestCounter
	apps  pusher.Apps
	guard *publicguard.Guard // protects the existing channels of apps that enable Pusher
}

func newPusher(env *component.Env, cfg Config, count requestCounter) *Pusher {
	p := &Pusher{env: env, cfg: cfg, count: count}
	p.guard = publicguard.New(publicguard.Config{
		Log: logadapter.GuardLog{Tables: cfg.View.Log}, List: cfg.Gateway.Channels().List, Serving: cfg.View.Lease.CaughtUp, Now: cfg.View.Clock.Now, Logger: env.Logger,
	})
	p.apps.Guard = p.guard
	return p
}

// Serves reports whether an app has Pusher settings.
func (p *Pusher) Serves(app string) bool { return p.apps.ByID(app) != nil }

// Forget drops what is cached about a deleted app.
func (p *Pusher) Forget(app string) { p.guard.Forget(app) }

// update passes changed apps to the dialect. It returns their IDs, and those of the apps that have gained or lost a key to them.
func (p *Pusher) update(list []definition.DialectApp) (affected []string) {
	var removed []string
	for _, app := range list {
		if app.Pusher == nil {
			removed = append(removed, app.ID)
		}
	}
	affected, ignored := p.apps.Update(terms.PusherApps(list), removed)
	for _, app := range ignored {
		p.env.Logger.Error("Pusher settings ignored: another app has the same key", "app", app.ID, "key", app.Key)
	}
	return affected
}

// handler passes the requests that are not Pusher's to next.
func (p *Pusher) handler(next http.Handler, perAddress *peraddress.Limiter) http.Handler {
	view, guard := p.cfg.View, p.env.Resources
	dialect := &pusher.Dialect{
		Apps: &p.apps, Gateway: p.cfg.Gateway, Logger: p.env.Logger, Starting: func() bool { return !view.Lease.CaughtUp() },
	}
	backend := &httpapi.Handler{Apps: &p.apps, Gateway: p.cfg.Gateway, Standing: view.Standing, Count: p.count, Incarnation: p.cfg.incarnation}
	fail := reporting(p.cfg.Gateway, pusher.Protocol, httpapi.Fail)
	connect := perAddress.Clients(guard.Clients(p.cfg.Gateway.WebSocketHandler(dialect), fail), fail)
	request := perAddress.Clients(guard.Bodies(backend, fail), fail)
	probes := httpapi.Probes{Apps: &p.apps, NotReady: p.cfg.Health.Unavailable}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch upgrade := handshake.Asked(r); {
		case upgrade && pusher.Connects(r):
			connect.ServeHTTP(w, r)
		case !upgrade && probes.Serve(w, r):
		case !upgrade && httpapi.Serves(r):
			request.ServeHTTP(w, r)
		default:
			next.ServeHTTP(w, r)
		}
	})
}
