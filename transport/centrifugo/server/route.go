package server

import (
	"cmp"
	"io"
	"net/http"
	"net/url"
	"path"
	"strings"

	"innkeeper/transport/auth"
	"innkeeper/transport/centrifugo/api"
	"innkeeper/transport/centrifugo/wire"
	"innkeeper/transport/errcode"
	"innkeeper/transport/limits/exchange"
	"innkeeper/transport/limits/resources"
	"innkeeper/transport/telemetry/console"
	"innkeeper/transport/web/handshake"
)

// Handler serves the requests of Centrifugo apps on the client listener, and passes all others to next.
//
// A starting node cannot tell which app a request is for, and a wrong guess would refuse a valid token permanently. It therefore answers
// 503, also to WebSocket handshakes on unknown paths that have no Ably credentials. next must answer 503 to other unknown paths meanwhile.
func (s *Server) Handler(next http.Handler, guard *resources.Guard, fail resources.Fail) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		starting := s.cfg.Starting() // before routing, so that a complete log implies complete routes
		h, connects := s.route(r)
		if h == nil {
			h, connects = s.unservedRoute(r)
		}
		switch {
		case starting != nil && (h != nil || handshake.Asked(r) && !hasAblyCredentials(r)):
			fail(w, r, starting)
		case h == nil:
			next.ServeHTTP(w, r)
		case connects:
			guard.Clients(h, fail)(w, r)
		default:
			guard.Bodies(h, fail)(w, r)
		}
	})
}

func hasAblyCredentials(r *http.Request) bool {
	c, _ := auth.FromUpgrade(r, r.URL.Query()) // empty if they are malformed
	return c.Key != "" || c.Token != ""
}

// Connects reports whether a request on the client listener opens a Centrifugo connection.
func (s *Server) Connects(r *http.Request) bool {
	a, path := s.apps.find(r.Host, r.URL.Path)
	if a == nil || a.clients == nil {
		return false
	}
	_, connects := a.clients.Route(path)
	return connects
}

// route returns the handler for a request on the client listener, or nil if no app serves it.
func (s *Server) route(r *http.Request) (h http.HandlerFunc, connects bool) {
	return routeOrRedirect(r, s.clientRoute)
}

// routeOrRedirect redirects a path such as //api/publish to its canonical form, as Centrifugo does. Serving it directly would bypass the
// rules of a reverse proxy that match the canonical path.
func routeOrRedirect(r *http.Request, route func(host, path string) (http.HandlerFunc, bool)) (h http.HandlerFunc, connects bool) {
	if h, connects = route(r.Host, r.URL.Path); h != nil {
		return h, connects
	}
	if clean := path.Clean(r.URL.Path); clean != strings.TrimSuffix(r.URL.Path, "/") && clean != r.URL.Path {
		if h, _ = route(r.Host, clean); h != nil {
			to := url.URL{Path: clean, RawQuery: r.URL.RawQuery}
			return http.RedirectHandler(to.String(), http.StatusTemporaryRedirect).ServeHTTP, false
		}
	}
	return nil, false
}

func (s *Server) clientRoute(host, path string) (h http.HandlerFunc, connects bool) {
	a, path := s.apps.find(host, path)
	switch {
	case a == nil:
		return nil, false
	case a.clients == nil:
		return s.refusal(a, path), false
	}
	if h, connects = a.clients.Route(path); h != nil {
		return h, connects
	}
	if init := a.settings.Init; init.Enabled && path == init.HandlerPrefix {
		return serveEmpty, false // Browsers call it only to open an HTTP connection.
	}
	return s.backendRoute(a, path, !s.cfg.InternalAPI || a.settings.HTTPAPI.External), false
}

// ServeInternal serves the separate listener of the HTTP API.
func (s *Server) ServeInternal(w http.ResponseWriter, r *http.Request) {
	if starting := s.cfg.Starting(); starting != nil {
		http.Error(w, starting.Message, http.StatusServiceUnavailable)
		return
	}
	h, _ := routeOrRedirect(r, s.internalRoute)
	if h == nil {
		http.Error(w, cmp.Or(s.explainMethod(r), "404 page not found"), http.StatusNotFound)
		return
	}
	h(w, r)
}

func (s *Server) internalRoute(host, path string) (h http.HandlerFunc, connects bool) {
	if a, path := s.apps.find(host, path); a != nil && a.clients == nil {
		h = s.refusal(a, path)
	} else if a != nil {
		h = s.backendRoute(a, path, true)
	}
	return h, false
}

func (s *Server) backendRoute(a *app, path string, withAPI bool) http.HandlerFunc {
	switch {
	case a.settings.Health.Enabled && path == a.settings.Health.HandlerPrefix:
		return s.serveHealth
	case withAPI:
		return a.api.Route(path)
	}
	return nil
}

func (s *Server) serveHealth(w http.ResponseWriter, r *http.Request) {
	if reason := s.cfg.Unavailable(); reason != "" {
		http.Error(w, reason, http.StatusServiceUnavailable)
		return
	}
	serveEmpty(w, r)
}

func serveEmpty(w http.ResponseWriter, r *http.Request) {
	exchange.Exempt(r.Context())
	w.Header().Set("Content-Type", "application/json")
	io.WriteString(w, "{}")
}

// refusal returns the handler of an app that is not being served, or nil if the path is not one of the app's.
func (s *Server) refusal(a *app, path string) http.HandlerFunc {
	if !a.settings.HasRoute(path) {
		return nil
	}
	return func(w http.ResponseWriter, r *http.Request) {
		err := errcode.Errorf(errcode.Busy, "this node cannot use the app's Centrifugo settings; see its log")
		if a.Disabled {
			err = errcode.Errorf(errcode.AppDisabled, "the app is disabled")
		}
		s.cfg.Gateway().ReportRequest(r, a.ID, wire.Protocol, console.Request, err)
		http.Error(w, err.Message, err.StatusCode)
	}
}

// GRPCApp is an api.GRPCAuthenticator. The key selects the app. An app without a key, which Centrifugo serves without
// authentication, is selected by the authority.
func (s *Server) GRPCApp(remote, authority, key string) (*api.App, *errcode.Error) {
	if starting := s.cfg.Starting(); starting != nil {
		return nil, starting
	}
	var selected *api.App
	if a := s.apps.withGRPCKey(key); a != nil {
		selected = a.api
	}
	if key != "" { // every key is a guess at the keys of all apps
		attempt := auth.Attempt{Remote: remote, Name: "centrifugo gRPC", Given: key, Valid: selected != nil, Secret: key}
		if refusal := s.cfg.Gateway().Config().Auth.Judge(attempt); refusal != nil {
			s.reportGRPC(remote, refusal.Err)
			return nil, refusal.Err
		}
	}
	if selected != nil {
		return selected, nil
	}
	if a, _ := s.apps.find(authority, "/"); a != nil && a.settings.GRPCAPI.Enabled && a.settings.GRPCAPI.Key == "" {
		return a.api, nil
	}
	s.reportGRPC(remote, errGRPCKey)
	return nil, nil
}

var errGRPCKey = errcode.Errorf(errcode.Unauthorized, "the API key is missing or wrong; send the grpc_api.key of an enabled app")

// reportGRPC shows the debug console a call whose key selects no app.
func (s *Server) reportGRPC(remote string, err *errcode.Error) {
	if hub := s.cfg.Gateway().Config().Console; hub.Active() {
		hub.Record("", console.Entry{Type: console.Request, Protocol: wire.Protocol.Name, Summary: "gRPC API", Remote: remote}.Refused(err))
	}
}
