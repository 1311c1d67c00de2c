package config

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"innkeeper/transport/certs/certstest"
)

func TestExpiredClientChain(t *testing.T) {
	root, dir := certstest.Root(t, "root"), t.TempDir()
	cert, key := root.Issue(t, "working").Write(t, dir)
	c, err := (TLS{CertFile: cert, KeyFile: key}).Config()
	if err != nil {
		t.Fatal(err)
	}
	expired := root.AuthorityUntil(t, "old", time.Now().Add(-time.Hour))
	leaf := expired.Issue(t, "unusable")
	leaf.Write(t, dir)
	certstest.File(t, dir, "tls.crt", slices.Concat(leaf.PEM(), expired.PEM()))

	pair, err := c.GetClientCertificate(&tls.CertificateRequestInfo{
		Version: tls.VersionTLS13, SignatureSchemes: []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256, tls.Ed25519, tls.PSSWithSHA256},
	})
	if err != nil || pair.Leaf == nil || pair.Leaf.Subject.CommonName != "working" {
		t.Errorf("a chain with an expired intermediate replaced the working one (%v)", err)
	}

	text := fmt.Sprintf(`apps: [{id: a, keys: [{key: a.b:c}], rules: [{id: r, source: channel.state, target: {url: "https://a.test", tls: {cert_file: %q, key_file: %q}}}]}]`, cert, key)
	_, warnings, err := LoadWarned(write(t, text), nil, nil)
	if err != nil || !strings.Contains(fmt.Sprint(warnings), `tls.cert_file: the intermediate certificate "CN=old"`) {
		t.Errorf("got %v and the warnings %v, want a warning about the intermediate", err, warnings)
	}
}
