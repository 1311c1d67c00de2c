package node

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"innkeeper/cmd/internal/testkit/process"
	"innkeeper/cmd/node/config"
	"innkeeper/transport/auth"
	"innkeeper/transport/certs/certstest"
)

func TestKeysFileIsRotatedWithoutASignal(t *testing.T) {
	t.Parallel()
	process.SkipSlow(t, "waits for a file to be read again")
	dir := t.TempDir()
	rotate := func() (path, token string) {
		public, private, _ := ed25519.GenerateKey(nil)
		der, _ := x509.MarshalPKIXPublicKey(public)
		claims := jwt.MapClaims{"iss": "backend", "aud": "chat", "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}
		token, err := jwt.NewWithClaims(jwt.SigningMethodEdDSA, claims).SignedString(private)
		if err != nil {
			t.Fatal(err)
		}
		return certstest.File(t, dir, "issuer.pem", pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})), token
	}
	path, old := rotate()
	cfg := settings(t.TempDir())
	cfg.Apps[0].Issuers = []config.Issuer{{Issuer: "backend", Audience: "chat", Key: "root", KeysFile: path}}
	r := run(t, cfg).ready()
	accepted := func(token string) bool {
		_, err := r.boot.Load().catalog.Keys.Authenticate(auth.Credentials{Token: token})
		return err == nil
	}
	if !accepted(old) {
		t.Fatal("a token of the first key is refused")
	}
	_, next := rotate()
	r.until("the new key", func() bool { return accepted(next) })
	if accepted(old) {
		t.Error("the withdrawn key is still accepted")
	}
}
