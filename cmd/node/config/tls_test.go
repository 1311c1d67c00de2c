package config

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"innkeeper/transport/certs/certstest"
)

// TestJoinedAuthorities: cat joins files without a line break between them if the first one does not end with one.
func TestJoinedAuthorities(t *testing.T) {
	one, two := certstest.Root(t, "one"), certstest.Root(t, "two")
	joined := certstest.File(t, t.TempDir(), "ca.crt", slices.Concat(bytes.TrimSpace(one.PEM()), two.PEM()))
	_, targetErr := TLS{CAFile: joined}.Config()
	_, acmeErr := ACME{Domains: []string{"a.test"}, CAFile: joined}.Settings()
	for _, err := range []error{targetErr, acmeErr} {
		if err == nil || !strings.Contains(err.Error(), "ca.crt: line 1 begins a malformed PEM block") {
			t.Errorf("without the line break: %v", err)
		}
	}
	file := certstest.File(t, t.TempDir(), "ca.crt", slices.Concat(one.PEM(), two.PEM()))
	want := x509.NewCertPool()
	want.AddCert(one.Certificate)
	want.AddCert(two.Certificate)
	if c, err := (TLS{CAFile: file}).Config(); err != nil || !c.RootCAs.Equal(want) {
		t.Errorf("not both authorities are trusted: %v", err)
	}
	if s, err := (ACME{Domains: []string{"a.test"}, CAFile: file}).Settings(); err != nil || !s.Roots.Equal(want) {
		t.Errorf("not both authorities are trusted for ACME: %v", err)
	}
}

// TestClientCertificateIsRenewed: each connection shows what the files have, or had when they were a pair last.
func TestClientCertificateIsRenewed(t *testing.T) {
	root, dir := certstest.Root(t, "root"), t.TempDir()
	cert, key := root.Issue(t, "first").Write(t, dir)
	c, err := (TLS{CertFile: cert, KeyFile: key}).Config()
	if err != nil {
		t.Fatal(err)
	}
	c = c.Clone() // as HTTP and gRPC do
	asked := &tls.CertificateRequestInfo{Version: tls.VersionTLS13, SignatureSchemes: []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256, tls.Ed25519, tls.PSSWithSHA256}}
	shows := func(want string) {
		t.Helper()
		pair, err := c.GetClientCertificate(asked)
		if err != nil || len(pair.Certificate) == 0 || pair.Leaf.Subject.CommonName != want {
			t.Errorf("got %+v, %v, want the certificate %s", pair, err, want)
		}
	}
	shows("first")
	second := root.Issue(t, "second")
	certstest.File(t, dir, filepath.Base(cert), second.Chain())
	shows("first") // the key is still the old one
	second.Write(t, dir)
	shows("second")
	if err := os.Remove(cert); err != nil {
		t.Fatal(err)
	}
	shows("second")
	asked.AcceptableCAs = [][]byte{certstest.Root(t, "other").RawSubject}
	if pair, err := c.GetClientCertificate(asked); err != nil || len(pair.Certificate) > 0 {
		t.Errorf("a server that trusts another authority gets a certificate (%v)", err)
	}
}
