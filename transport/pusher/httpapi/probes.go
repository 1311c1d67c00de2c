package httpapi

import (
	"io"
	"net/http"

	"innkeeper/transport/pusher"
)

// Probes serves the health checks of Reverb and soketi, which existing load balancers and containers are configured with. The paths exist
// only while some app serves Pusher's protocol.
type Probes struct {
	Apps *pusher.Apps
	// NotReady returns why the node cannot serve clients, or "" if it can.
	NotReady func() string
}

// Serve answers a health check, and reports whether the request was one.
func (p Probes) Serve(w http.ResponseWriter, r *http.Request) bool {
	if r.Method != http.MethodGet && r.Method != http.MethodHead || !p.Apps.Any() {
		return false
	}
	switch r.URL.Path {
	case "/up":
		answerProbe(w, "application/json", `{"health":"OK"}`)
	case "/":
		answerProbe(w, "text/plain; charset=utf-8", "OK")
	case "/ready", "/accept-traffic":
		if reason := p.NotReady(); reason != "" {
			http.Error(w, reason, http.StatusServiceUnavailable)
		} else {
			answerProbe(w, "text/plain; charset=utf-8", "OK")
		}
	default:
		return false
	}
	return true
}

func answerProbe(w http.ResponseWriter, contentType, body string) {
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Cache-Control", "no-store")
	io.WriteString(w, body)
}
