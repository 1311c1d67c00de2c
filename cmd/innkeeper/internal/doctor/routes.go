package doctor

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"innkeeper/actor/std/parallel"
	"innkeeper/transport/web/probe"
)

// A proxy may forward only the paths of some protocols, and send the others to a website. This file finds out which paths reach a node.
// It sends no key, which the website would receive.

// The protocols, as their checks are named.
const (
	ably       = "ably"
	pusher     = "pusher"
	centrifugo = "centrifugo"
)

// usualPaths has a path of each protocol that is known without asking a node.
var usualPaths = map[string]string{ably: "/time", pusher: "/app/innkeeper-doctor", centrifugo: "/connection/websocket"}

// protocolsFor returns all protocols, starting with the one that the key belongs to.
func protocolsFor(key string) []string {
	switch name, _, _ := strings.Cut(key, ":"); {
	case name == centrifugo:
		return []string{centrifugo, ably, pusher}
	case strings.Contains(name, "."):
		return []string{ably, pusher, centrifugo}
	}
	return []string{pusher, ably, centrifugo}
}

// limitTo leaves out the other protocols if the key is a secret of Pusher or Centrifugo. Most apps also serve Ably's, but only for commands.
func limitTo(protocol string, app probe.App) probe.App {
	switch protocol {
	case pusher:
		return probe.App{ID: app.ID, Pusher: app.Pusher, PusherPublish: app.PusherPublish}
	case centrifugo:
		app.Ably, app.Pusher, app.PusherPublish = false, false, ""
	}
	return app
}

// route is the outcome of a probe without a key. The zero value stands for a path that the app does not serve.
type route struct {
	path string // below the address
	ends
	res  *http.Response
	body []byte
	err  error
}

func (r route) forwarded() bool { return r.res != nil && r.err == nil && fromNode(r.res) }

// tryPaths adds the paths that have not been tried to d.routes.
func (d *deployment) tryPaths(ctx context.Context, paths ...string) {
	paths = slices.DeleteFunc(paths, func(path string) bool { return path == "" || d.routes[path].path != "" })
	routes, _ := parallel.Map(paths, func(path string) (route, error) {
		r := route{path: path}
		r.res, r.body, r.err = d.fetch(r.traced(ctx), d.anonymous, request{target: probeTarget(path, probe.KindEcho)})
		return r, nil
	})
	for _, r := range routes {
		d.routes[r.path] = r
	}
}

// findEntry returns a route that reaches a node, or else the one that best explains why none does.
func (d *deployment) findEntry(ctx context.Context) route {
	d.tryPaths(ctx, usualPaths[ably], usualPaths[pusher], usualPaths[centrifugo])
	for _, name := range d.protocols {
		if r := d.routes[usualPaths[name]]; r.forwarded() {
			return r
		}
	}
	for _, name := range d.protocols {
		r := d.routes[usualPaths[name]]
		if nodeMayBeDown := r.err != nil || r.res.StatusCode >= 500 || statusRemedy(r.res.StatusCode) != ""; nodeMayBeDown {
			return r
		}
	}
	return d.routes[usualPaths[d.protocols[0]]]
}

// unstrippedPrefix returns the part of the address's path that has reached the node.
func (d *deployment) unstrippedPrefix() string { return strings.TrimSuffix(d.seen.Path, d.entry) }

// appRoutes has the routes that the app serves.
type appRoutes struct {
	clients                          map[string]route // by protocol
	centrifugoStream                 route
	pusherPublish, centrifugoPublish route
}

// findAppRoutes tries the paths that the node has named.
func (d *deployment) findAppRoutes(ctx context.Context) appRoutes {
	app := d.seen.App
	below := func(path string) string { return strings.TrimPrefix(path, d.unstrippedPrefix()) }
	socket, stream, publish := below(app.CentrifugoPath), below(app.CentrifugoStream), below(app.CentrifugoPublish)
	d.tryPaths(ctx, socket, stream, publish, app.PusherPublish)
	clients := map[string]route{centrifugo: d.routes[socket]}
	for name, enabled := range map[string]bool{ably: app.Ably, pusher: app.Pusher} {
		if enabled {
			clients[name] = d.routes[usualPaths[name]]
		}
	}
	return appRoutes{clients: clients, centrifugoStream: d.routes[stream], pusherPublish: d.routes[app.PusherPublish], centrifugoPublish: d.routes[publish]}
}

// socketPath returns a path on which the app's WebSockets reach a node, or "".
func (d *deployment) socketPath() string {
	for _, name := range d.protocols {
		if r := d.served.clients[name]; r.forwarded() && name == ably {
			return "/"
		} else if r.forwarded() {
			return r.path
		}
	}
	return ""
}

// ablyOr returns one of Ably's paths if the address serves that protocol, or else the path of other if that is forwarded, or else "".
func (d *deployment) ablyOr(path string, other route) string {
	switch {
	case d.served.clients[ably].forwarded():
		return path
	case other.forwarded():
		return other.path
	}
	return ""
}

// streamPath returns a path on which the app's clients open event streams, or "".
func (d *deployment) streamPath() string { return d.ablyOr("/sse", d.served.centrifugoStream) }

// batchPath returns a path on which the app's backends send large requests, or "".
func (d *deployment) batchPath() string { return d.ablyOr("/messages", d.served.centrifugoPublish) }

// notForwarded describes a route that reaches no node.
func (d *deployment) notForwarded(status string, r route) result {
	var refusal error
	if r.res != nil {
		refusal = statusError(r.res.StatusCode, nil)
	}
	err := cmp.Or(r.err, refusal)
	described := report(status, "%s does not reach a node: %v", d.prefix()+r.path, err).remedy(causeRemedy(err))
	described.explained = described.Remedy != ""
	return described
}
