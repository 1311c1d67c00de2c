package forwarded

import (
	"cmp"
	"maps"
	"net/http"
	"strings"
)

// PrivateRanges are the addresses from which the proxies of hosting platforms connect.
var PrivateRanges = []string{"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "127.0.0.0/8", "fc00::/7", "::1"}

// FromHeader makes the named header the only one in which trusted proxies report their clients. It belongs before Handler. With an empty
// name, it does nothing.
func (t Trusted) FromHeader(name string, next http.Handler) http.Handler {
	if name == "" {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		client := strings.Join(r.Header.Values(name), ",")
		proxied := client != "" || hasForwardingHeader(r.Header)
		if proxied && t.Include(r.RemoteAddr) {
			r = r.WithContext(r.Context()) // a copy
			r.Header = maps.Clone(r.Header)
			r.Header.Set("X-Forwarded-For", cmp.Or(client, "unknown")) // never empty, so that the request cannot pass for a local one
			r.Header.Del("Forwarded")
		}
		next.ServeHTTP(w, r)
	})
}

// Omits reports whether a trusted proxy has forwarded a request without the named header, so that its client is unknown.
func (t Trusted) Omits(name string, r *http.Request) bool {
	return name != "" && r.Header.Get(name) == "" && hasForwardingHeader(r.Header) && t.Include(r.RemoteAddr)
}

// addressHeaders are the common headers with a client's address, in canonical form. Those of one vendor come first.
var addressHeaders = []string{"Fly-Client-Ip", "Cf-Connecting-Ip", "X-Forwarded-For", "Forwarded", "X-Real-Ip"}

// Ignored returns the name of a header in which a peer that is not trusted reports a client's address, or "".
func (t Trusted) Ignored(r *http.Request) string {
	for _, name := range addressHeaders {
		if len(r.Header[name]) > 0 {
			if t.Include(r.RemoteAddr) {
				return ""
			}
			return name
		}
	}
	return ""
}
