package pgclient

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"net/url"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// DSN is a parsed connection string.
type DSN struct {
	*pgconn.Config
	addresses      []string // of hostaddr, for the first attempt and each fallback; an empty one selects the host
	minTLS, maxTLS uint16
}

// ParseDSN parses a connection string as libpq does, and refuses the parameters that it cannot honor. Its errors continue a sentence
// about the string, and do not repeat it.
func ParseDSN(text string) (*DSN, error) {
	text = strings.TrimSpace(text)
	d, values, err := parse(text)
	if err != nil || values["hostaddr"] == "" {
		return d, err
	}
	addresses := strings.Split(values["hostaddr"], ",")
	for _, address := range addresses {
		if _, err := netip.ParseAddr(address); err != nil && address != "" {
			return nil, unsupported("hostaddr", "it must be an IP address, or one for each host")
		}
	}
	// Without a host, pgconn selects a Unix socket or localhost. For a socket, it would ignore sslmode.
	if hosts := d.hostIndexes(); hosts[len(hosts)-1] == 0 && (isSocket(d.Host) || d.Host == "localhost" && len(addresses) > 1) {
		if d, _, err = parse(withHost(text, values["hostaddr"])); err != nil {
			return nil, err
		}
	}
	hosts := d.hostIndexes()
	if hosts[len(hosts)-1]+1 != len(addresses) {
		return nil, unsupported("hostaddr", "it must have one address for each host")
	}
	for i, attempt := range d.attempts() {
		if d.addresses = append(d.addresses, addresses[hosts[i]]); d.addresses[i] != "" && isSocket(attempt.Host) {
			return nil, unsupported("hostaddr", "set host to the server's name")
		}
	}
	return d, nil
}

func parse(text string) (_ *DSN, values map[string]string, _ error) {
	config, err := pgconn.ParseConfig(text)
	if file, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, nil, fmt.Errorf("names a file that cannot be read: %w", file)
	}
	if err != nil || text == "" { // The library's message may contain the password.
		return nil, nil, errors.New("must be a PostgreSQL connection string, such as postgres://USER:PASSWORD@host:5432/DATABASE?sslmode=require; " +
			"check its hosts, ports and sslmode, and percent-encode special characters in the password")
	}
	if values, err = takeParameters(config.RuntimeParams); err != nil {
		return nil, nil, err
	}
	lowest, highest := strings.ToLower(values["ssl_min_protocol_version"]), strings.ToLower(values["ssl_max_protocol_version"])
	d := &DSN{Config: config, minTLS: max(tlsVersions[lowest], tls.VersionTLS12), maxTLS: tlsVersions[highest]}
	switch {
	case lowest != "" && tlsVersions[lowest] == 0:
		return nil, nil, unsupported("ssl_min_protocol_version", useTLS)
	case highest != "" && d.maxTLS < d.minTLS:
		return nil, nil, unsupported("ssl_max_protocol_version", useTLS+", and not below the minimum")
	}
	return d, values, nil
}

func isSocket(host string) bool {
	network, _ := pgconn.NetworkAddress(host, 0)
	return network == "unix"
}

// withHost overrides the host of a connection string with a list of IP addresses.
func withHost(text, addresses string) string {
	switch isURL := strings.HasPrefix(text, "postgres://") || strings.HasPrefix(text, "postgresql://"); {
	case !isURL:
		return text + " host=" + addresses
	case strings.Contains(text, "?"):
		return strings.TrimSuffix(text, "&") + "&host=" + url.QueryEscape(addresses)
	}
	return text + "?host=" + url.QueryEscape(addresses)
}

// attempts returns the first attempt and the fallbacks. setFirst stores a change of the first one.
func (d *DSN) attempts() []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: d.Host, Port: d.Port, TLSConfig: d.TLSConfig}}, d.Fallbacks...)
}

func (d *DSN) setFirst(a *pgconn.FallbackConfig) { d.Host, d.TLSConfig = a.Host, a.TLSConfig }

// hostIndexes returns for each attempt which entry of the host list it belongs to. The modes allow and prefer make two attempts of one
// entry, with and without TLS.
func (d *DSN) hostIndexes() (indexes []int) {
	list := d.attempts()
	for i, host := 0, 0; i < len(list); i, host = i+1, host+1 {
		indexes = append(indexes, host)
		if a := list[i]; i+1 < len(list) && a.Host == list[i+1].Host && (a.TLSConfig == nil) != (list[i+1].TLSConfig == nil) {
			indexes, i = append(indexes, host), i+1
		}
	}
	return indexes
}

// RequireTLS makes every connection use TLS with the settings, whatever sslmode is. A verification of the server that the connection
// string demands remains. Nil settings change nothing.
func (d *DSN) RequireTLS(settings *tls.Config) {
	if settings == nil {
		return
	}
	list := d.attempts()
	for _, a := range list {
		t := settings.Clone()
		t.ServerName = cmp.Or(t.ServerName, a.Host)
		if parsed := a.TLSConfig; parsed != nil {
			t.NextProtos = parsed.NextProtos
			if verifies := !parsed.InsecureSkipVerify || parsed.VerifyPeerCertificate != nil; verifies {
				t.RootCAs = cmp.Or(t.RootCAs, parsed.RootCAs)
				if t.InsecureSkipVerify {
					t.InsecureSkipVerify, t.VerifyPeerCertificate = parsed.InsecureSkipVerify, parsed.VerifyPeerCertificate
				}
			}
		}
		a.TLSConfig = t
	}
	d.setFirst(list[0])
}

// Resolved returns the configuration for Connect. It is the last use of the DSN.
func (d *DSN) Resolved() *pgconn.Config {
	list := d.attempts()
	for i, a := range list {
		if a.TLSConfig != nil { // It is changed in place, because pgconn finds the client certificate by this pointer.
			a.TLSConfig.MinVersion, a.TLSConfig.MaxVersion = d.minTLS, d.maxTLS
		}
		if d.addresses != nil {
			a.Host = cmp.Or(d.addresses[i], a.Host) // The certificate is still checked against the host's name.
		}
	}
	d.setFirst(list[0])
	return d.Config
}
