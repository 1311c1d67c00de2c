package server

import (
	"net/http"
	"strings"
)

// noticeProxies reports forwarding headers that the node ignores. It leaves out the probes of innkeeper doctor, which forge them on purpose.
func (s *Server) noticeProxies(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if header := s.proxies.Ignored(r); header != "" && !strings.Contains(r.URL.RawQuery, "innkeeper_probe=") {
			s.env.Findings.UntrustedProxy(r.RemoteAddr, header)
		}
		next.ServeHTTP(w, r)
	})
}
