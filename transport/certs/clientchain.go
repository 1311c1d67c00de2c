package certs

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"
)

// ValidChain is Set.Valid for a certificate that was loaded from file by other means, such as a client certificate.
func ValidChain(pair *tls.Certificate, file string, now time.Time) error {
	chain, err := x509.ParseCertificates(slices.Concat(pair.Certificate...))
	if err != nil {
		return wrong(certFile, "a certificate in %s cannot be read: %w; create the file again", file, err)
	}
	s := &Set{files: Files{Cert: file}}
	s.path, s.broken = s.files.servedPath(chain)
	return s.Valid(now)
}
