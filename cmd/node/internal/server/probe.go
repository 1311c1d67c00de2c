package server

import (
	"net"
	"net/http"

	"innkeeper/transport/gateway"
	"innkeeper/transport/web/probe"
)

// withProbes serves the probes of innkeeper doctor, and passes all other requests to next.
func (s *Server) withProbes(next http.Handler) http.Handler {
	fail := s.cfg.Dialects.Ably.REST.Fail
	s.probes = probe.New(probe.Config{
		Node: s.env.NodeID, Authenticate: s.cfg.Dialects.AuthenticateProbe, Client: s.describeClient, Unavailable: s.cfg.Health.Unavailable, Fail: fail,
		Describe: s.describeNode,
	})
	limited := s.perAddress.Clients(s.probes, fail)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if probe.Asked(r) {
			limited.ServeHTTP(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (s *Server) describeNode() probe.Node {
	view := s.cfg.View
	return probe.Node{ID: s.env.NodeID, Cluster: view.Store.View().ClusterID, Version: s.env.Release, TimeMs: view.Clock.Now().UnixMilli()}
}

// describeClient tells where r.RemoteAddr comes from.
func (s *Server) describeClient(r *http.Request) probe.Client {
	socket := gateway.SocketOf(r.Context())
	peer, proxied := s.proxies.Proxy(r, socket)
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	fromHeader := socket != nil && socket.RemoteAddr().String() != r.RemoteAddr
	fromProxyProtocol := peer.IsValid() && peer.String() != host
	return probe.Client{
		Address: r.RemoteAddr, Forwarded: proxied && (fromHeader || fromProxyProtocol), Proxied: proxied, Trusted: s.proxies.Include(r.RemoteAddr),
		Header: s.env.Config.Node.ClientAddressHeader,
	}
}
