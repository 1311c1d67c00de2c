package server

import (
	"net/http"
	"strings"

	"innkeeper/transport/web/probe"
)

// noticeProxies reports forwarding headers that the node ignores. It leaves out health checks and probes, which may send such headers on purpose.
func (s *Server) noticeProxies(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if header := s.proxies.Ignored(r); header != "" && !strings.HasPrefix(r.URL.Path, "/innkeeper/") && !probe.Asked(r) {
			s.env.Findings.UntrustedProxy(r.RemoteAddr, header)
		}
		next.ServeHTTP(w, r)
	})
}
