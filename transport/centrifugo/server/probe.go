package server

import (
	"net/http"

	"innkeeper/transport/auth"
)

// AppOfAPIKey returns the ID of the app at a request's host and path if key is that of its HTTP API, and otherwise "".
func (s *Server) AppOfAPIKey(r *http.Request, key string) string {
	a, _ := s.apps.find(r.Host, r.URL.Path)
	if a == nil || a.api == nil || key == "" || !auth.SecretEqual(key, a.settings.HTTPAPI.Key) {
		return ""
	}
	return a.ID
}

// WebSocketPath reports whether an app has Centrifugo settings. path is empty unless the app serves WebSockets at host.
func (s *Server) WebSocketPath(id, host string) (path string, enabled bool) {
	a := s.apps.get(id)
	if a == nil {
		return "", false
	}
	path = a.settings.PathPrefix + a.settings.WebSocket.HandlerPrefix
	if served, _ := s.apps.find(host, path); served != a || a.settings.WebSocket.Disabled {
		return "", true
	}
	return path, true
}
