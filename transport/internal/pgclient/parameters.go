package pgclient

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"os"
	"slices"
)

// parameter is a connection parameter of libpq that pgconn would send to the server, which refuses it.
type parameter struct {
	name     string
	variable string // the environment variable that supplies its default, if that can affect security or the destination
	// remedy is set if the parameter is refused, unless its value is empty or in harmless.
	remedy   string
	harmless []string
}

const (
	noRevocation = "certificate revocation lists are not checked; remove it, or connect through a proxy that checks them, such as stunnel"
	usePassword  = "authenticate with a password or a client certificate"
	useTLS       = "use a value from TLSv1.2 to TLSv1.3"
)

var tlsVersions = map[string]uint16{"tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}

// parameters lists those of libpq 18.
var parameters = []parameter{
	// ParseDSN applies these.
	{name: "hostaddr", variable: "PGHOSTADDR"},
	{name: "fallback_application_name"},
	{name: "ssl_min_protocol_version", variable: "PGSSLMINPROTOCOLVERSION"},
	{name: "ssl_max_protocol_version", variable: "PGSSLMAXPROTOCOLVERSION"},

	// These have no effect. The dialer has its own keepalive, every statement has a timeout, and only one server is writable.
	{name: "keepalives"}, {name: "keepalives_idle"}, {name: "keepalives_interval"}, {name: "keepalives_count"}, {name: "tcp_user_timeout"},
	{name: "load_balance_hosts"}, {name: "sslcompression"}, {name: "gsslib"}, {name: "gssdelegation"}, {name: "authtype"}, {name: "tty"},

	{name: "gssencmode", variable: "PGGSSENCMODE", harmless: []string{"disable", "prefer"}, remedy: "GSSAPI encryption is not available; use sslmode=verify-full"},
	{name: "requiressl", variable: "PGREQUIRESSL", harmless: []string{"0"}, remedy: "use sslmode=require"},
	{name: "sslcrl", variable: "PGSSLCRL", remedy: noRevocation},
	{name: "sslcrldir", variable: "PGSSLCRLDIR", remedy: noRevocation},
	{name: "requirepeer", variable: "PGREQUIREPEER", remedy: "the owner of a Unix socket is not checked; remove it, and restrict the socket's directory"},
	{name: "replication", harmless: []string{"0", "false", "off", "no"}, remedy: "use an ordinary connection"},
	{name: "sslkeylogfile", remedy: "remove it"},
	{name: "scram_client_key", remedy: usePassword}, {name: "scram_server_key", remedy: usePassword},
	{name: "oauth_issuer", remedy: usePassword}, {name: "oauth_client_id", remedy: usePassword},
	{name: "oauth_client_secret", remedy: usePassword}, {name: "oauth_scope", remedy: usePassword},
}

// takeParameters moves the parameters of libpq out of the settings for the server. Errors do not quote values, which can be secrets.
func takeParameters(settings map[string]string) (map[string]string, error) {
	values := map[string]string{}
	for _, p := range parameters {
		value, given := settings[p.name]
		origin := ""
		if !given && p.variable != "" {
			value, origin = os.Getenv(p.variable), " from "+p.variable
		}
		if value != "" && p.remedy != "" && !slices.Contains(p.harmless, value) {
			return nil, unsupported(p.name+origin, p.remedy)
		}
		values[p.name] = value
		delete(settings, p.name)
	}
	if name := cmp.Or(settings["application_name"], values["fallback_application_name"]); name != "" {
		settings["application_name"] = name
	}
	return values, nil
}

func unsupported(name, remedy string) error {
	return fmt.Errorf("has an unsupported value for the parameter %s: %s", name, remedy)
}
