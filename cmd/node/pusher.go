package node

import (
	"net/http"

	"innkeeper/cmd/node/publicguard"
	"innkeeper/cmd/node/terms"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/handshake"
	"innkeeper/transport/pusher"
	"innkeeper/transport/pusher/httpapi"
)

// guardPusher protects the existing channels of apps that enable Pusher. It must be called before applyPusher.
func (b *boot) guardPusher() *publicguard.Guard {
	guard := publicguard.New(publicguard.Config{
		Log: b.store, List: b.gateway.Channels().List, Serving: func() bool { return b.standing().Known() == nil }, Now: b.clock.Now, Logger: b.log,
	})
	b.dialects.pusher.Guard = guard
	return guard
}

// applyPusher passes the apps in effect to the Pusher dialect and its open connections.
func (b *boot) applyPusher(apps []terms.DialectApp) {
	for _, app := range b.dialects.pusher.Replace(terms.PusherApps(apps)) {
		b.log.Error("Pusher settings ignored: another app has the same key", "app", app.ID, "key", app.Key)
	}
	b.gateway.CredentialsChanged()
}

// pusherRules returns the rules that serve the Pusher webhooks of all apps.
func (b *boot) pusherRules() []dispatch.Rule {
	apps, _ := terms.DialectApps(b.node.inForce.Load().Apps, b.authority.Apps()) // applyDialects logs the error
	rules, unread := terms.PusherRules(apps, b.node.targetTLS)
	b.complainOfFiles(unread)
	return rules
}

// withPusher serves Pusher's clients and backends, and passes all other requests on.
func (b *boot) withPusher(count func(app string, failed, limited bool), next http.Handler) http.Handler {
	dialect := &pusher.Dialect{
		Apps: &b.dialects.pusher, Gateway: b.gateway, Logger: b.log, Starting: func() bool { return b.standing().Known() != nil },
		MaxUsers: func(app, channel string) int { return (*b.settings.Load())(app, channel).MembersMax },
	}
	api, guard := &httpapi.Handler{Apps: &b.dialects.pusher, Gateway: b.gateway, Standing: b.standing, Count: count}, b.node.opts.Resources
	connect := b.perAddress.Clients(guard.Clients(b.gateway.WebSocketHandler(dialect), httpapi.Fail), httpapi.Fail)
	request := b.perAddress.Clients(guard.Bodies(api, httpapi.Fail), httpapi.Fail)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch upgrade := handshake.Asked(r); {
		case upgrade && pusher.Connects(r):
			connect.ServeHTTP(w, r)
		case !upgrade && httpapi.Serves(r):
			request.ServeHTTP(w, r)
		default:
			next.ServeHTTP(w, r)
		}
	})
}
