package pusher

import (
	"net/http"
	"net/url"
	"path"
	"strings"

	"innkeeper/transport/errcode"
	"innkeeper/transport/pusher/wire"
)

// checkOrigin applies App.AllowedOrigins to the Origin header of an upgrade. As in Reverb, a request without one is refused unless all
// origins are allowed.
func checkOrigin(allowed []string, origin string) *errcode.Error {
	if len(allowed) == 0 {
		return nil
	}
	for _, pattern := range allowed {
		if pattern == "*" || matchesOrigin(strings.ToLower(strings.TrimSuffix(pattern, "/")), strings.ToLower(origin)) {
			return nil
		}
	}
	if origin == "" {
		return closeError(wire.CodeUnauthorized, http.StatusForbidden, "the request has no Origin header, which pusher.allowed_origins requires")
	}
	return closeError(wire.CodeUnauthorized, http.StatusForbidden, "the origin %.200q is not allowed; add its host to pusher.allowed_origins", origin)
}

// matchesOrigin matches a pattern against the host name, the host with its port, or the whole origin.
func matchesOrigin(pattern, origin string) bool {
	u, err := url.Parse(origin)
	if err != nil || u.Host == "" {
		return false
	}
	for _, form := range []string{u.Hostname(), u.Host, u.Scheme + "://" + u.Host} {
		if matched, _ := path.Match(pattern, form); matched {
			return true
		}
	}
	return false
}
