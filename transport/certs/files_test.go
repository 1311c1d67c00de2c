package certs

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"innkeeper/transport/certs/certstest"
)

func TestLoad(t *testing.T) {
	root := certstest.Root(t, "root")
	between := root.Authority(t, "intermediate")
	server, other := between.Issue(t, "server"), root.Issue(t, "other")
	chain, key := server.Chain(), server.KeyPEM(t)
	dos := func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("\n"), []byte("\r\n")) }
	bom := func(b []byte) []byte { return append([]byte("\ufeff"), b...) }
	wide := []byte{0xff, 0xfe}
	for _, u := range utf16.Encode([]rune(string(chain))) {
		wide = append(wide, byte(u), byte(u>>8))
	}
	for _, c := range []struct {
		about     string
		cert, key []byte
		want      []string // of the error; nil: the files are good
	}{
		{"as it should be", chain, key, nil},
		{"with DOS line ends", dos(chain), dos(key), nil},
		{"with byte order marks", bom(chain), bom(key), nil},
		{"with both", bom(dos(chain)), bom(dos(key)), nil},
		{"with the root at the end", slices.Concat(chain, root.PEM()), key, nil},
		{"with comments", slices.Concat([]byte("subject=CN = server\n"), chain), key, nil},
		{"joined without line breaks", slices.Concat(bytes.TrimSpace(chain), root.PEM()), slices.Concat(bytes.TrimSpace(root.PEM()), key), []string{"cert_file: ", "tls.crt: line ", "malformed PEM block", "line break"}},
		{"with a certificate commented out", slices.Concat([]byte("# -----BEGIN CERTIFICATE-----\n"), chain), key, nil},
		{"both in one file", slices.Concat(key, chain), slices.Concat(key, chain), nil},
		{"UTF-16", wide, key, nil},
		{"swapped", key, chain, []string{"cert_file: ", "are cert_file and key_file swapped?"}},
		{"the certificate twice", chain, chain, []string{"key_file: ", "are cert_file and key_file swapped?"}},
		{"the key of another", chain, other.KeyPEM(t), []string{"key_file: the private key in ", "tls.key does not belong to the certificate in ", "tls.crt"}},
		{"the intermediate first", slices.Concat(between.PEM(), server.PEM()), key, []string{"cert_file: ", "wrong order", "number 2, must come first"}},
		{"the root before the intermediate", slices.Concat(server.PEM(), root.PEM(), between.PEM()), key, []string{"certificate 1 was signed by number 3"}},
		{"empty", nil, key, []string{"cert_file: ", "holds no certificate in PEM form"}},
		{"binary", server.Raw, key, []string{"DER form", "openssl x509 -inform der"}},
		{"cut off", chain[:200], key, []string{"tls.crt: line 1 begins a malformed PEM block"}},
		{"no certificate inside", []byte("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"), key, []string{"certificate 1 of ", "cannot be read"}},
		{"no key inside", chain, []byte("-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n"), []string{"key_file: the private key in ", "cannot be read"}},
		{"a passphrase", chain, []byte("-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n"), []string{"key_file: ", "passphrase", "openssl pkey -in"}},
	} {
		dir := t.TempDir()
		s, err := Files{Cert: certstest.File(t, dir, "tls.crt", c.cert), Key: certstest.File(t, dir, "tls.key", c.key)}.Load()
		if c.want == nil {
			if err != nil || s.Leaf().Subject.CommonName != "server" {
				t.Errorf("%s: %v", c.about, err)
			}
			continue
		}
		if _, ok := errors.AsType[*FileError](err); !ok {
			t.Errorf("%s: %T", c.about, err)
			continue
		}
		for _, part := range c.want {
			if !strings.Contains(err.Error(), part) {
				t.Errorf("%s: %q is missing in: %v", c.about, part, err)
			}
		}
	}
}

func TestLoadNamesFiles(t *testing.T) {
	cert, key := certstest.Root(t, "root").Issue(t, "server").Write(t, t.TempDir())
	for want, f := range map[string]Files{
		"cert_file: there is no file /nowhere/a":                             {Cert: "/nowhere/a", Key: key},
		"key_file: is missing":                                               {Cert: cert},
		"cert_file: is missing":                                              {Key: key},
		"client_ca_file: there is no file":                                   {Cert: cert, Key: key, ClientCA: "/nowhere/b"},
		"client_ca_file: " + key + " holds a private key and no certificate": {Cert: cert, Key: key, ClientCA: key},
	} {
		if _, err := f.Load(); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%+v: %v, want %s", f, err, want)
		}
	}
	if os.Getuid() == 0 {
		return // may read everything
	}
	if err := os.Chmod(key, 0); err != nil {
		t.Fatal(err)
	}
	if _, err := (Files{Cert: cert, Key: key}).Load(); err == nil || !strings.Contains(err.Error(), filepath.Base(key)+" is not readable by this user; check its owner and mode") {
		t.Error(err)
	}
}

func TestValid(t *testing.T) {
	cert, key := certstest.Root(t, "root").Issue(t, "server").Write(t, t.TempDir())
	s, err := Files{Cert: cert, Key: key}.Load()
	if err != nil {
		t.Fatal(err)
	}
	for after, want := range map[time.Duration]string{0: "", 48 * time.Hour: "expired on ", -100 * 24 * time.Hour: "valid only from "} {
		if err := s.Valid(time.Now().Add(after)); want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("after %v: %v", after, err)
		}
	}
}
