package config

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/mail"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"innkeeper/transport/certs"
	"innkeeper/transport/certs/issuance"
	"innkeeper/transport/web/redact"
)

// Files are what the client listener uses for TLS.
func (t ListenTLS) Files() certs.Files { return certs.Files{Cert: t.CertFile, Key: t.KeyFile} }

// letsEncrypt is the CA unless another one is named.
const letsEncrypt = "https://acme-v02.api.letsencrypt.org/directory"

// Enabled reports whether the client listener speaks TLS.
func (t ListenTLS) Enabled() bool { return t.Files() != (certs.Files{}) || t.ACME.Enabled() }

// Enabled reports whether the cluster obtains the certificates of the client listener.
func (a ACME) Enabled() bool { return len(a.Domains) > 0 }

// Settings are what certificates are obtained with.
func (a ACME) Settings() (s issuance.Settings, err error) {
	s = issuance.Settings{Domains: a.Domains, Email: a.Email, CA: cmp.Or(a.CA, letsEncrypt)}
	if a.CAFile == "" {
		return s, nil
	}
	text, err := readPEMFile(a.CAFile)
	if err != nil {
		return s, err
	}
	s.Roots = x509.NewCertPool()
	if !s.Roots.AppendCertsFromPEM(text) {
		return s, fmt.Errorf("%s holds no certificate in PEM form, with a line BEGIN CERTIFICATE", a.CAFile)
	}
	return s, nil
}

// Files are what the admin listener uses for TLS.
func (t AdminTLS) Files() certs.Files {
	return certs.Files{Cert: t.CertFile, Key: t.KeyFile, ClientCA: t.ClientCAFile}
}

// expandFiles replaces ~ in the paths of certificates.
func (ps *problems) expandFiles(n *Node) {
	for key, path := range map[string]*string{
		"node.tls.cert_file": &n.TLS.CertFile, "node.tls.key_file": &n.TLS.KeyFile, "node.tls.acme.ca_file": &n.TLS.ACME.CAFile,
		"node.admin_tls.cert_file": &n.AdminTLS.CertFile, "node.admin_tls.key_file": &n.AdminTLS.KeyFile, "node.admin_tls.client_ca_file": &n.AdminTLS.ClientCAFile,
	} {
		full, err := ExpandHome(*path)
		if err != nil {
			ps.add(key, "%v", err)
			continue
		}
		*path = full
	}
}

// listenTLS checks that a listener could serve with the files of its section. That a certificate has expired is up to the node:
// one that runs has to take other settings nevertheless.
func (c checker) listenTLS(at string, files certs.Files) {
	if files == (certs.Files{}) {
		return
	}
	_, err := files.Load()
	if e, ok := errors.AsType[*certs.FileError](err); ok {
		c.bad(at+"."+e.Setting, "%v", e.Err)
	}
}

// domainForm is a host name as it is in certificates: in lower case, with letters beyond ASCII as xn--.
var domainForm = regexp.MustCompile(`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)*[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

const (
	maxDomains = 100
	maxCA      = 500 // it is in the keys of rows of the partition log
)

func (c checker) acme() {
	const at = "node.tls.acme"
	a := &c.cfg.Node.TLS.ACME
	switch {
	case !a.Enabled() && a.Email+a.CA+a.CAFile != "":
		c.bad(at+".domains", "is empty; list the names that clients connect to, such as [innkeeper.example.com], or remove the other settings of node.tls.acme")
		return
	case !a.Enabled():
		return
	case len(a.Domains) > maxDomains:
		c.bad(at+".domains", "has %d names; it may have %d", len(a.Domains), maxDomains)
	}
	for i, name := range a.Domains {
		if wrong := wrongDomain(name); wrong != "" {
			c.bad(fmt.Sprintf("%s.domains[%d]", at, i), "%q %s", name, wrong)
		} else if slices.Index(a.Domains, name) < i {
			c.bad(fmt.Sprintf("%s.domains[%d]", at, i), "%q is listed twice; remove one", name)
		}
	}
	if m, err := mail.ParseAddress(a.Email); a.Email != "" && (err != nil || m.Address != a.Email) {
		c.bad(at+".email", "%q is not an e-mail address such as admin@example.com", a.Email)
	}
	if u, err := url.Parse(a.CA); a.CA != "" && (err != nil || u.Scheme != "https" || u.Host == "" || len(a.CA) > maxCA) {
		c.bad(at+".ca", "%q is not the URL of an ACME directory; it must begin with https:// and have %d characters at most", redact.URL(a.CA), maxCA)
	}
	if _, err := a.Settings(); err != nil {
		c.bad(at+".ca_file", "%v", err)
	}
}

// wrongDomain says why a CA could not issue a certificate for a name with a challenge over TLS.
func wrongDomain(name string) string {
	switch {
	case strings.HasPrefix(name, "*."):
		return "is a wildcard, for which ACME needs access to your DNS; list the names themselves, or use node.tls.cert_file"
	case net.ParseIP(name) != nil:
		return "is an IP address; list host names, or use node.tls.cert_file"
	case len(name) > 253 || !domainForm.MatchString(name):
		return "is not a host name; write it in lower case, without scheme, port or path, and non-ASCII names in Punycode (xn--)"
	}
	return ""
}
