package configfile

import (
	"cmp"
	"net"
	"regexp"
	"strconv"
	"strings"
	"time"

	"innkeeper/transport/centrifugo/settings"
)

// server holds the v6 options that become node settings or rules, instead of settings of the app.
type server struct {
	HTTP struct {
		Address         string    `key:"address"`
		Port            int       `key:"port" default:"8000"`
		InternalAddress string    `key:"internal_address"`
		InternalPort    int       `key:"internal_port"`
		TLS             serverTLS `key:"tls"`
		TLSExternal     bool      `key:"tls_external"`
		InternalTLS     serverTLS `key:"internal_tls"`
		Autocert        struct {
			Enabled bool     `key:"enabled"`
			Hosts   []string `key:"host_whitelist"`
			Email   string   `key:"email"`
		} `key:"tls_autocert"`
	} `key:"http_server"`
	GRPC struct {
		Address string    `key:"address"`
		Port    int       `key:"port" default:"10000"`
		TLS     serverTLS `key:"tls"`
	} `key:"grpc_api"`
	Log struct {
		Level string `key:"level"`
	} `key:"log"`
	Node struct {
		Name string `key:"name"`
	} `key:"node"`
	Admin struct {
		Enabled  bool   `key:"enabled"`
		Password string `key:"password" secret:"true"`
		Insecure bool   `key:"insecure"`
	} `key:"admin"`
	Consumers []consumer `key:"consumers"`

	Channel struct {
		Proxy struct {
			State settings.Proxy `key:"state"`
		} `key:"proxy"`
		WithoutNamespace stateOptions   `key:"without_namespace"`
		Namespaces       []stateOptions `key:"namespaces"`
	} `key:"channel"`
	Engine          redisState `key:"engine"`
	PresenceManager redisState `key:"presence_manager"`
}

type serverTLS struct {
	Enabled     bool   `key:"enabled"`
	CertPEM     string `key:"cert_pem"`
	KeyPEM      string `key:"key_pem" secret:"true"`
	ClientCAPEM string `key:"client_ca_pem"`
}

type redisState struct {
	Redis struct {
		ChannelState channelState `key:"channel_state"`
	} `key:"redis"`
}

type channelState struct {
	VacatedEventDelay *time.Duration `key:"vacated_event_delay"`
	NumPartitions     int            `key:"num_partitions"`
}

func (s *server) channelState() channelState {
	presence, engine := s.PresenceManager.Redis.ChannelState, s.Engine.Redis.ChannelState
	return channelState{cmp.Or(presence.VacatedEventDelay, engine.VacatedEventDelay), cmp.Or(presence.NumPartitions, engine.NumPartitions)}
}

var adminToken = regexp.MustCompile(`^[!-~]{16,}$`)

var logLevels = map[string]string{"trace": "debug", "debug": "debug", "info": "info", "warn": "warn", "error": "error", "fatal": "error", "none": "error"}

// nodeSettings converts the listeners, the log level and the admin password.
func (c *conversion) nodeSettings(app *settings.Settings, srv *server) {
	c.clientListener(srv)
	h := &srv.HTTP
	if port := cmp.Or(h.InternalPort, h.Port); port != h.Port || cmp.Or(h.InternalAddress, h.Address) != h.Address {
		put(c.Config, "node.centrifugo.api_listen", listenAddress(cmp.Or(h.InternalAddress, h.Address), port))
		switch {
		case h.InternalTLS.Enabled:
			c.tlsFiles("http_server.internal_tls", "node.centrifugo.api_tls", h.InternalTLS)
		case h.TLSExternal:
		case h.Autocert.Enabled:
			c.refuse("http_server.tls_autocert", "does not cover the internal port here; set http_server.internal_tls, or tls_external for plain HTTP on that port")
		default:
			c.tlsFiles("http_server.tls", "node.centrifugo.api_tls", h.TLS)
		}
	}
	if app.GRPCAPI.Enabled {
		put(c.Config, "node.centrifugo.grpc_listen", listenAddress(srv.GRPC.Address, srv.GRPC.Port))
		c.tlsFiles("grpc_api.tls", "node.centrifugo.grpc_tls", srv.GRPC.TLS)
	}
	if level := logLevels[strings.ToLower(srv.Log.Level)]; level != "" {
		put(c.Config, "log.level", level)
	}
	if srv.Node.Name != "" {
		put(c.Config, "node.name", srv.Node.Name)
	}
	if a := srv.Admin; a.Enabled {
		c.warn("admin.enabled", "Centrifugo's admin UI is replaced by the dashboard on node.admin_listen; admin.password, if set, is its token")
		if !a.Insecure && a.Password != "" {
			put(c.Config, "admin.anonymous", "metrics")
		}
		if !a.Insecure && adminToken.MatchString(a.Password) {
			put(c.Config, "admin.tokens", []any{a.Password})
		} else if !a.Insecure && a.Password != "" {
			c.warn("admin.password", "cannot be a token, which needs 16 printable ASCII characters or more; set admin.tokens to open the dashboard")
		}
	}
}

func (c *conversion) clientListener(srv *server) {
	h := &srv.HTTP
	put(c.Config, "node.listen", listenAddress(h.Address, h.Port))
	if h.TLS.Enabled && h.TLS.ClientCAPEM != "" {
		c.refuse("http_server.tls.client_ca_pem", "client certificates are not supported on the client listener; verify them in a proxy in front of it")
	}
	if !h.Autocert.Enabled {
		c.tlsFiles("http_server.tls", "node.tls", h.TLS)
		return
	}
	var domains []any
	for domain := range strings.FieldsFuncSeq(strings.Join(h.Autocert.Hosts, ","), func(r rune) bool { return r == ',' || r == ' ' }) {
		domains = append(domains, domain)
	}
	if len(domains) == 0 {
		c.refuse("http_server.tls_autocert.host_whitelist", "is required; list the domains that need certificates")
	}
	put(c.Config, "node.tls.acme.domains", domains)
	if h.Autocert.Email != "" {
		put(c.Config, "node.tls.acme.email", h.Autocert.Email)
	}
}

func listenAddress(host string, port int) string {
	return net.JoinHostPort(strings.Trim(host, "[]"), strconv.Itoa(port))
}

func (c *conversion) tlsFiles(from, to string, t serverTLS) {
	if !t.Enabled {
		return
	}
	if t.CertPEM == "" || t.KeyPEM == "" {
		c.refuse(from, "is enabled, so it needs cert_pem and key_pem")
	}
	c.pemFile(c.Config, from+".cert_pem", to+".cert_file", t.CertPEM)
	c.pemFile(c.Config, from+".key_pem", to+".key_file", t.KeyPEM)
	c.pemFile(c.Config, from+".client_ca_pem", to+".client_ca_file", t.ClientCAPEM)
}

// pemFile converts a PEM option to a setting that names a file.
func (c *conversion) pemFile(doc map[string]any, from, to, value string) {
	if _, inline := settings.InlinePEM(value); inline {
		c.refuse(from, "must be a file name instead of PEM content, so that it can be reloaded; save the content to a file")
	} else if value != "" {
		put(doc, to, value)
	}
}
