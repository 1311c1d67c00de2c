// Package certstest makes certificates for tests.
package certstest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Certificate is one with its key.
type Certificate struct {
	*x509.Certificate
	Key    *ecdsa.PrivateKey
	Signer *Certificate // nil for a root
}

// Root makes an authority.
func Root(t testing.TB, name string) *Certificate {
	return issue(t, nil, name, true, time.Now().Add(24*time.Hour))
}

// Authority makes one that this one vouches for.
func (c *Certificate) Authority(t testing.TB, name string) *Certificate {
	return issue(t, c, name, true, time.Now().Add(24*time.Hour))
}

// AuthorityUntil is Authority with another expiry. On a nil Certificate it makes a root.
func (c *Certificate) AuthorityUntil(t testing.TB, name string, end time.Time) *Certificate {
	return issue(t, c, name, true, end)
}

// Issue makes a certificate for a server at localhost and 127.0.0.1, and for a client.
func (c *Certificate) Issue(t testing.TB, name string) *Certificate {
	return c.Until(t, name, time.Now().Add(24*time.Hour))
}

// Until is Issue with another end. The certificate is valid for 90 days before it.
func (c *Certificate) Until(t testing.TB, name string, end time.Time) *Certificate {
	return issue(t, c, name, false, end)
}

func issue(t testing.TB, signer *Certificate, name string, authority bool, end time.Time) *Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	number, err := rand.Int(rand.Reader, big.NewInt(1<<62))
	if err != nil {
		t.Fatal(err)
	}
	c := &Certificate{Key: key, Signer: signer, Certificate: &x509.Certificate{
		SerialNumber: number, Subject: pkix.Name{CommonName: name}, NotBefore: end.Add(-90 * 24 * time.Hour), NotAfter: end,
		IsCA: authority, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature,
	}}
	if authority {
		c.KeyUsage |= x509.KeyUsageCertSign
	} else {
		c.DNSNames, c.IPAddresses = []string{"localhost"}, []net.IP{net.IPv4(127, 0, 0, 1)}
		c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	}
	parent := c
	if signer != nil {
		parent = signer
	}
	der, err := x509.CreateCertificate(rand.Reader, c.Certificate, parent.Certificate, key.Public(), parent.Key)
	if err == nil {
		c.Certificate, err = x509.ParseCertificate(der)
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// PEM is the certificate alone.
func (c *Certificate) PEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
}

// Chain is the certificate and those of its signers, but for the root.
func (c *Certificate) Chain() []byte {
	chain := c.PEM()
	for s := c.Signer; s != nil && s.Signer != nil; s = s.Signer {
		chain = append(chain, s.PEM()...)
	}
	return chain
}

// KeyPEM is the private key.
func (c *Certificate) KeyPEM(t testing.TB) []byte {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(c.Key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}

// Write puts chain and key into a directory, as tls.crt and tls.key, and returns their paths.
func (c *Certificate) Write(t testing.TB, dir string) (cert, key string) {
	t.Helper()
	return File(t, dir, "tls.crt", c.Chain()), File(t, dir, "tls.key", c.KeyPEM(t))
}

// File writes a file into a directory and returns its path.
func File(t testing.TB, dir, name string, text []byte) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Client is how a client connects that trusts this authority, and shows a certificate if there is one.
func (c *Certificate) Client(own *Certificate) *tls.Config {
	roots := x509.NewCertPool()
	roots.AddCert(c.Certificate)
	cfg := &tls.Config{RootCAs: roots}
	if own != nil {
		cfg.Certificates = []tls.Certificate{{Certificate: [][]byte{own.Raw}, PrivateKey: own.Key}}
	}
	return cfg
}
