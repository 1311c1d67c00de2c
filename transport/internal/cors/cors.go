// Package cors lets web pages of any origin use what clients are served over HTTP (the Fetch standard's CORS protocol). A
// key or a token in the request grants access, never a cookie, so the origin protects nothing.
package cors

import (
	"net/http"
	"strings"
)

const methods = "GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS"

// requestHeaders are those that a page may send: what SDKs send, the metadata of a publish with enveloped=false, what readers
// of server-sent events add, and the context of a trace.
var requestHeaders = strings.Join([]string{
	"accept", "authorization", "content-type", "x-ably-version", "x-ably-clientid", "ably-agent",
	"x-ably-name", "x-ably-messageid", "x-ably-connectionkey", "x-ably-encoding",
	"last-event-id", "cache-control",
	"traceparent", "tracestate", "baggage",
}, ", ")

// responseHeaders are those that a page may read.
const responseHeaders = "Link, Content-Length, Retry-After, X-Ably-Errorcode, X-Ably-Errormessage, X-Ably-ServerId, X-Innkeeper-Cluster, X-Innkeeper-Timeline, X-Innkeeper-Warning, Server"

// Serve sets the headers with which a page may read the response. It answers OPTIONS, which browsers send as a preflight,
// and then returns true: there is nothing left to serve.
func Serve(w http.ResponseWriter, r *http.Request) (served bool) {
	h := w.Header()
	h.Add("Vary", "Origin")
	if origin := r.Header.Get("Origin"); origin != "" {
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Allow-Credentials", "true")
		h.Set("Access-Control-Expose-Headers", responseHeaders)
	}
	if r.Method != http.MethodOptions {
		return false
	}
	h.Set("Allow", methods)
	h.Set("Access-Control-Allow-Methods", methods)
	h.Set("Access-Control-Allow-Headers", requestHeaders)
	h.Set("Access-Control-Max-Age", "86400")
	w.WriteHeader(http.StatusNoContent)
	return true
}
