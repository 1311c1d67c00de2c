package settings

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
)

// InlinePEM returns the content of a PEM value that is PEM text or base64. Any other value is a file name.
func InlinePEM(value string) (content []byte, inline bool) {
	const marker = "-----BEGIN"
	if strings.Contains(value, marker) {
		return []byte(value), true
	}
	decoded, err := base64.StdEncoding.DecodeString(value)
	return decoded, err == nil && strings.Contains(string(decoded), marker)
}

// LoadPEM returns the content of a PEM value. Errors start with key, and omit the value because it may be a mistyped private key.
func LoadPEM(key, value string) ([]byte, error) {
	if content, inline := InlinePEM(value); inline {
		return content, nil
	}
	content, err := os.ReadFile(value)
	if failure, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, fmt.Errorf("%s: is neither PEM text, PEM in base64 nor a readable file: %w", key, failure.Err)
	}
	return content, err
}

// Config loads the certificates. It returns nil if TLS is not enabled. Errors start with the key of the setting.
func (t TLS) Config() (*tls.Config, error) {
	if !t.Enabled {
		return nil, nil
	}
	c := &tls.Config{ServerName: t.ServerName, InsecureSkipVerify: t.InsecureSkipVerify}
	if t.ServerCAPEM != "" {
		authorities, err := LoadPEM("server_ca_pem", t.ServerCAPEM)
		if err != nil {
			return nil, err
		}
		if c.RootCAs = x509.NewCertPool(); !c.RootCAs.AppendCertsFromPEM(authorities) {
			return nil, errors.New("server_ca_pem: contains no certificate")
		}
	}
	if t.CertPEM == "" && t.KeyPEM == "" {
		return c, nil
	}
	chain, err := LoadPEM("cert_pem", t.CertPEM)
	if err != nil {
		return nil, err
	}
	key, err := LoadPEM("key_pem", t.KeyPEM)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, fmt.Errorf("cert_pem: %w", err)
	}
	c.Certificates = []tls.Certificate{pair}
	return c, nil
}
