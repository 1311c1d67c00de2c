package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"innkeeper/cmd/internal/neterr"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/certs"
)

// trustFlags are what commands take that speak to nodes, for TLS.
type trustFlags struct {
	Context    string `placeholder:"NAME" group:"which" help:"Context to use, as created by innkeeper context add; also as $INNKEEPER_CONTEXT."`
	CAFile     string `name:"ca-file" placeholder:"FILE" group:"which" help:"PEM file with the CA certificates to trust; also as $INNKEEPER_CA_FILE. Default: the system's CAs and, on the node's own machine, its configured certificate."`
	ClientCert string `name:"client-cert" placeholder:"FILE" group:"which" help:"PEM client certificate for a node with node.admin_tls.client_ca_file; also as $INNKEEPER_CLIENT_CERT."`
	ClientKey  string `name:"client-key" placeholder:"FILE" group:"which" help:"Private key for --client-cert; also as $INNKEEPER_CLIENT_KEY."`
}

// remote is a URL of a node, and how to reach it.
type remote struct {
	*url.URL
	http  *http.Client
	token string // for an admin API; "" for none
	found bool   // a node has named it, not the user
	inJob bool   // the command runs below innkeeper work
}

// at is a path below the URL.
func (s remote) at(path ...string) remote {
	s.URL = s.JoinPath(path...)
	return s
}

// segment escapes one part of a path. Unlike url.PathEscape it keeps "." and "..", which else name another path.
func segment(text string) string {
	if text == "." || text == ".." {
		return strings.ReplaceAll(text, ".", "%2E")
	}
	return url.PathEscape(text)
}

// on is the same on another host.
func (s remote) on(host string) remote {
	u := *s.URL
	u.Host = host
	s.URL, s.found = &u, true
	return s
}

// open takes what a user writes for a node: a URL, or just host:port.
func (f trustFlags) open(w world, flag, text string) (remote, error) {
	f.CAFile = cmp.Or(f.CAFile, w.variable(config.CAEnv))
	f.ClientCert, f.ClientKey = cmp.Or(f.ClientCert, w.variable(config.ClientCertEnv)), cmp.Or(f.ClientKey, w.variable(config.ClientKeyEnv))
	u, err := baseURL(flag, text)
	if err != nil {
		return remote{}, err
	}
	var own *x509.Certificate
	if f.CAFile == "" && onThisMachine(u) {
		own = ownCertificate(w, flag)
	}
	if !strings.Contains(text, "://") && (own != nil || f.CAFile != "" || f.ClientCert != "") {
		u.Scheme = "https"
	}
	c, err := f.config(own)
	if err != nil {
		return remote{}, err
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig, transport.Proxy = c, w.proxy("")
	if flag == "admin" {
		transport.Proxy = w.proxy(u.Host)
	}
	return remote{URL: u, http: &http.Client{Transport: transport, CheckRedirect: toLeader}, inJob: w.variable(fencingTokenEnv) != ""}, nil
}

// config is how to speak TLS.
func (f trustFlags) config(own *x509.Certificate) (*tls.Config, error) {
	c, err := config.TLS{CAFile: f.CAFile, CertFile: f.ClientCert, KeyFile: f.ClientKey}.Config()
	switch {
	case (f.ClientCert == "") != (f.ClientKey == ""):
		return nil, &exitError{exitUsage, errors.New("--client-cert and --client-key must be used together")}
	case err != nil:
		return nil, fmt.Errorf("TLS: %w", err)
	case c == nil:
		c = &tls.Config{}
	}
	if own != nil {
		c.InsecureSkipVerify = true // VerifyConnection does it
		c.VerifyConnection = func(s tls.ConnectionState) error { return trustOwn(s, own) }
	}
	return c, nil
}

// trustOwn accepts the certificate that the configuration on this machine names, whatever names are in it, and others as usual.
func trustOwn(s tls.ConnectionState, own *x509.Certificate) error {
	leaf, between := s.PeerCertificates[0], x509.NewCertPool()
	if leaf.Equal(own) {
		return nil
	}
	for _, c := range s.PeerCertificates[1:] {
		between.AddCert(c)
	}
	_, err := leaf.Verify(x509.VerifyOptions{DNSName: s.ServerName, Intermediates: between})
	return err
}

func onThisMachine(u *url.URL) bool {
	ip, err := netip.ParseAddr(u.Hostname())
	return u.Hostname() == "localhost" || err == nil && ip.IsLoopback()
}

// ownCertificate is that of the listener in the configuration that INNKEEPER_CONFIG and the other variables give; nil if there is
// none.
func ownCertificate(w world, flag string) *x509.Certificate {
	cfg, err := config.Load(w.variable(config.FileEnv), w.environ, nil)
	if err != nil {
		return nil
	}
	file := cfg.Node.AdminTLS.CertFile
	if flag == "url" {
		file = cfg.Node.TLS.CertFile
	}
	if file == "" {
		return nil
	}
	leaf, err := certs.Leaf(file)
	if err != nil {
		return nil
	}
	return leaf
}

// withRemedy says why a request got no answer, and what to do. The URL of the request is left out: it may hold a key.
func withRemedy(err error) error {
	if _, ok := errors.AsType[*plainNode](err); ok {
		return err // says all
	}
	where := "the node"
	if e, ok := errors.AsType[*url.Error](err); ok {
		if u, bad := url.Parse(e.URL); bad == nil {
			where = u.Host
		}
		err = e.Err
	}
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	_, name := errors.AsType[x509.HostnameError](err)
	dns, unresolved := errors.AsType[*net.DNSError](err)
	slow, waited := errors.AsType[net.Error](err)
	remedy := "is a node listening there?"
	switch {
	case errors.Is(err, context.Canceled):
		return errors.New("interrupted")
	case errors.Is(err, neterr.ConnRefused):
		err = errors.New("connection refused: nothing listens there")
		if ip, bad := netip.ParseAddrPort(where); bad == nil && ip.Addr().IsLoopback() {
			remedy = "is a node listening there? Start one with \"innkeeper dev\", or name another with --url, --admin or --context"
		}
	case unresolved && dns.IsNotFound:
		err = fmt.Errorf("there is no host %q", dns.Name)
		remedy = "check the name, and the DNS of this machine"
	case errors.Is(err, context.DeadlineExceeded) || waited && slow.Timeout():
		err = &timeout{}
		remedy = "the node is overloaded or hangs, or a firewall drops the packets; try another node"
	case unknown:
		remedy = "specify the CA of the node's certificate with --ca-file FILE, or in the variable " + config.CAEnv
	case name:
		remedy = "use a host name from the certificate, or issue a certificate for this name"
	case strings.Contains(err.Error(), plainServer):
		remedy = "this address does not use TLS; use http://"
	case errors.Is(err, io.EOF), strings.Contains(err.Error(), "malformed HTTP response"), errors.Is(err, neterr.ConnReset):
		remedy = "this may be a port for other nodes, or one with TLS; clients use node.listen, --admin uses node.admin_listen"
	}
	return fmt.Errorf("%s: %w\n%s", where, err, remedy)
}

// timeout is the end of waiting for an answer.
type timeout struct{}

func (*timeout) Error() string { return "no answer in time" }
func (*timeout) Unwrap() error { return context.DeadlineExceeded }
