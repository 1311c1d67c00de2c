package server

import (
	"net/http"

	"innkeeper/transport/web/probe"
)

// noticeProxies reports forwarding headers that the node ignores or lacks. It leaves out the probes of innkeeper doctor, which forge them on purpose.
func (s *Server) noticeProxies(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if header := s.proxies.Ignored(r); header != "" && !probe.Asked(r) {
			s.env.Findings.UntrustedProxy(r.RemoteAddr, header)
		} else if named := s.env.Config.Node.ClientAddressHeader; s.proxies.Omits(named, r) && !probe.Asked(r) {
			s.env.Findings.MissingHeader(r.RemoteAddr, named)
		}
		next.ServeHTTP(w, r)
	})
}
