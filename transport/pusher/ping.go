package pusher

import (
	"net/http"
	"strings"
	"time"

	"innkeeper/transport/gateway"
)

// scriptClient is the name of pusher-js. It is the only official client that answers pusher:ping.
const scriptClient = "js"

// scriptPing finds pages whose script no longer runs, as in the back/forward cache, where the browser still answers WebSocket pings. Such
// a page is disconnected within 38 seconds, and a pause of less than 24 seconds has no effect.
var scriptPing = gateway.PingPolicy{Interval: 14 * time.Second, Timeout: 24 * time.Second}

// pingPolicy returns scriptPing for pusher-js in a browser. All other clients get WebSocket pings, including the many hand-written ones that
// copy the URL of pusher-js.
func pingPolicy(app *App, client string, handshake http.Header) gateway.PingPolicy {
	if app != nil && !app.PongOptional && client == scriptClient && isBrowser(handshake) {
		return scriptPing
	}
	return gateway.PingPolicy{}
}

// isBrowser reports whether a WebSocket handshake comes from a browser. Other programs often set Origin and a browser's User-Agent to pass a
// filter, but have no reason to add the cache headers that the Fetch standard requires. One of those is enough, in case a proxy removes the other.
func isBrowser(h http.Header) bool {
	noCache := func(name string) bool { return strings.Contains(strings.ToLower(h.Get(name)), "no-cache") }
	return h.Get("Origin") != "" && strings.HasPrefix(h.Get("User-Agent"), "Mozilla/") && (noCache("Pragma") || noCache("Cache-Control"))
}
