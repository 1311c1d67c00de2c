package config

import (
	"cmp"
	"fmt"
	"strings"

	"innkeeper/transport/centrifugo/settings"
	"innkeeper/transport/centrifugo/validate"
	"innkeeper/transport/certs"
	"innkeeper/transport/web/redact"
)

// CentrifugoFileEnv is the variable that names a Centrifugo configuration file. It is not a setting itself.
const CentrifugoFileEnv = EnvPrefix + "CENTRIFUGO_CONFIG"

// CentrifugoListeners are the optional listeners of Centrifugo's server API.
type CentrifugoListeners struct {
	APIListen  string        `koanf:"api_listen" help:"Address of a separate listener for Centrifugo's HTTP API. If it is set, node.listen serves that API only for apps with http_api.external." example:"127.0.0.1:9000"`
	APITLS     CentrifugoTLS `koanf:"api_tls"`
	GRPCListen string        `koanf:"grpc_listen" help:"Address of the listener for Centrifugo's gRPC API, which serves apps with grpc_api.enabled." example:"127.0.0.1:10000"`
	GRPCTLS    CentrifugoTLS `koanf:"grpc_tls"`
}

// CentrifugoTLS enables TLS on one of CentrifugoListeners.
type CentrifugoTLS struct {
	CertFile     string `koanf:"cert_file" help:"PEM certificate chain that enables TLS on this listener. It is reloaded when it changes." example:"api.crt"`
	KeyFile      string `koanf:"key_file" help:"Private key for cert_file." example:"api.key"`
	ClientCAFile string `koanf:"client_ca_file" help:"Require a client certificate from one of the CAs in this PEM file." example:"backends.crt"`
}

// Files names the PEM files.
func (t CentrifugoTLS) Files() certs.Files {
	return certs.Files{Cert: t.CertFile, Key: t.KeyFile, ClientCA: t.ClientCAFile}
}

func (c checker) centrifugoListeners() {
	l := &c.cfg.Node.Centrifugo
	check := func(name, address string, tls CentrifugoTLS) {
		key := "node.centrifugo." + name
		if address != "" {
			c.address(key+"_listen", address)
		} else if tls != (CentrifugoTLS{}) {
			c.bad(key+"_listen", "is not set, but %s_tls is; set the address, or remove the TLS settings", key)
		}
		c.listenTLS(key+"_tls", tls.Files())
	}
	check("api", l.APIListen, l.APITLS)
	check("grpc", l.GRPCListen, l.GRPCTLS)
}

func (c checker) centrifugo() {
	routes, grpcKeys := map[string]string{}, map[string]string{} // to the ID of the first app that has each
	for i := range c.cfg.Apps {
		app, at := &c.cfg.Apps[i], fmt.Sprintf("apps[%d].centrifugo", i)
		if app.Centrifugo == nil || c.has(at) {
			continue
		}
		s, problems := settings.Parse(app.Centrifugo)
		for _, p := range problems {
			c.add(at+"."+p.Key, "%s", p.Text)
		}
		if len(problems) > 0 {
			continue
		}
		if err := validate.Settings(s); err != nil {
			c.add(at, "%v", err)
		}
		for _, origin := range s.Client.AllowedOrigins {
			if why := CheckOrigin(origin); why != "" {
				c.find(KindUnmatchedOrigin, at+".client.allowed_origins", "%q %s", redact.URL(origin), why)
			}
		}
		for _, route := range centrifugoRoutes(s) {
			if other := routes[route]; other != "" && other != app.ID {
				c.bad(at+".hosts", "app %q already serves Centrifugo at %s; give one of the apps different hosts or a different path_prefix", other, route)
			}
			routes[route] = app.ID
		}
		for _, field := range [][2]string{{"key", s.GRPCAPI.Key}, {"previous_key", s.GRPCAPI.PreviousKey}} {
			key := field[1]
			if !s.GRPCAPI.Enabled || key == "" {
				continue
			}
			if other := grpcKeys[key]; other != "" && other != app.ID {
				c.bad(at+".grpc_api."+field[0], "app %q has the same key, but the key selects the app of a gRPC request; use different keys", other)
			}
			grpcKeys[key] = app.ID
		}
	}
}

// centrifugoRoutes lists the combinations of host and path prefix that select an app.
func centrifugoRoutes(s *settings.Settings) (routes []string) {
	path := cmp.Or(s.PathPrefix, "/")
	for _, host := range s.Hosts {
		routes = append(routes, host+path)
	}
	if len(routes) == 0 {
		return []string{"*" + path}
	}
	return routes
}

func showCentrifugo(a *App) map[string]any { return settings.Redact(a.Centrifugo) }

func summarizeCentrifugo(a *App) string {
	s, _ := settings.Parse(a.Centrifugo)
	return fmt.Sprintf("at %s  namespaces: %d", strings.Join(centrifugoRoutes(s), ", "), len(s.Channel.Namespaces))
}
