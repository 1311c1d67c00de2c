package server

import (
	"net/http"
	"path"
	"slices"
	"strings"

	"innkeeper/transport/centrifugo/client"
	"innkeeper/transport/centrifugo/wire"
	"innkeeper/transport/errcode"
	"innkeeper/transport/telemetry/console"
	"innkeeper/transport/web/handshake"
)

// The settings sections of two endpoints.
const (
	webSocketSection = "websocket"
	apiSection       = "http_api"
)

var transportSections = []string{webSocketSection, "sse", "http_stream", "uni_websocket", "uni_sse", "uni_http_stream", "init"}

const howToEnable = "add a centrifugo section to the app in the configuration file, or run: innkeeper dialects set APP centrifugo FILE"

// intendedSection returns the settings section of the Centrifugo endpoint that a request seems to be meant for, or "" if it belongs to
// another protocol. It recognizes the default paths, also below a prefix.
func intendedSection(r *http.Request) string {
	dir, last := path.Split(strings.TrimSuffix(r.URL.Path, "/"))
	var section string
	switch {
	case strings.HasPrefix(dir, "/channels/"): // the name of an Ably channel can look like any path
	case strings.HasSuffix(dir, "/connection/") && slices.Contains(transportSections, last):
		section = last
	case r.Method == http.MethodPost && (dir == "/api/" || dir == "/" && last == "api"):
		section = apiSection
	case r.Method == http.MethodPost && strings.HasSuffix(dir, "/api/") && r.Header.Get("X-API-Key") != "":
		section = apiSection
	}
	if section == "" || hasAblyCredentials(r) { // Ably clients may connect on any path
		return ""
	}
	return section
}

// unservedRoute returns the handler for a Centrifugo request that no app serves, or nil for a request of another protocol.
func (s *Server) unservedRoute(r *http.Request) (h http.HandlerFunc, connects bool) {
	section := intendedSection(r)
	hasAPIKey := r.Method == http.MethodPost && r.Header.Get("X-API-Key") != "" && !hasAblyCredentials(r)
	if section == "" && hasAPIKey && s.explainMethod(r) != "" {
		section = apiSection // the app has its own handler_prefix
	}
	if section == "" {
		return nil, false
	}
	return func(w http.ResponseWriter, r *http.Request) { s.serveUnserved(w, r, section) }, handshake.Asked(r)
}

// explainMethod describes a request for a method that the HTTP API lacks. It returns "" for any other request.
func (s *Server) explainMethod(r *http.Request) string {
	a, path := s.apps.find(r.Host, r.URL.Path)
	if a == nil || a.clients == nil {
		return ""
	}
	return a.api.ExplainMethod(path)
}

// explainUnserved says why no app serves a request for a section. app is the one that the host and path select, or "".
func (s *Server) explainUnserved(r *http.Request, section string) (app, message string) {
	a, _ := s.apps.find(r.Host, r.URL.Path)
	switch {
	case a == nil && s.apps.empty():
		return "", "Centrifugo is not enabled for any app; " + howToEnable
	case a == nil:
		return "", "Centrifugo is not enabled for an app at this host and path; compare them with the app's centrifugo.hosts and centrifugo.path_prefix, or " + howToEnable
	case section == apiSection && s.cfg.InternalAPI && !a.settings.HTTPAPI.External:
		return a.ID, "Centrifugo's HTTP API is not enabled on this port; use the address in node.centrifugo.api_listen, or set the app's centrifugo.http_api.external"
	case section == apiSection && s.explainMethod(r) != "":
		return a.ID, s.explainMethod(r)
	}
	switchName := "enabled"
	if section == webSocketSection || section == apiSection { // these are on by default
		switchName = "disabled"
	}
	return a.ID, "Centrifugo's " + section + " is not enabled at this path; check the path, and the app's settings centrifugo.path_prefix, centrifugo." +
		section + ".handler_prefix and centrifugo." + section + "." + switchName
}

// serveUnserved refuses a request for a section, and shows it in the debug console.
func (s *Server) serveUnserved(w http.ResponseWriter, r *http.Request, section string) {
	app, message := s.explainUnserved(r, section)
	kind, gw := console.Connect, s.cfg.Gateway()
	if section == apiSection {
		kind = console.Request
	}
	gw.ReportRequest(r, app, wire.Protocol, kind, errcode.Errorf(errcode.NotFound, "%s", message))
	if section == webSocketSection && handshake.Asked(r) {
		client.RefuseWebSocket(gw, w, r, message)
		return
	}
	http.Error(w, message, http.StatusNotFound)
}
