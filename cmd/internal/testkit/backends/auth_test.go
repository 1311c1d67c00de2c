//go:build integration

package backends

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/dispatch/target/targettest"
)

// checkLogin sends one event with wrong credentials and one with valid ones. Only the second may arrive.
func checkLogin(t *testing.T, d targettest.Destination, wrong, valid func(*target.Config)) {
	t.Helper()
	refused, accepted := targettest.Event{Channel: "a", Seq: 1}, targettest.Event{Channel: "a", Seq: 2}
	err := d.Open(t, wrong).Send(t.Context(), []target.Record{refused.Record()})
	if class := target.ClassOf(err); err == nil || class == target.Refused || strings.Contains(err.Error(), targettest.WrongSecret) {
		t.Errorf("wrong credentials: got %v of class %d, want an error that blames no event and shows no secret", err, class)
	}
	t.Log(err)
	if err := d.Open(t, valid).Send(t.Context(), []target.Record{accepted.Record()}); err != nil {
		t.Fatal(err)
	}
	got, err := d.Read(t.Context())
	if err = errors.Join(err, targettest.Verify([]targettest.Event{accepted}, got, true)); err != nil {
		t.Error(err)
	}
}

func TestKafkaAuthentication(t *testing.T) {
	for _, mechanism := range []string{"plain", "scram-sha-256", "scram-sha-512"} {
		t.Run(mechanism, func(t *testing.T) {
			d := direct(t, create(t, server(t, "kafka")))
			d.Config.Settings.Kafka.SASL = mechanism
			checkLogin(t, d, wrongPassword, func(*target.Config) {})
		})
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// natsJWT returns the token with which issuer vouches for subject.
func natsJWT(issuer, subject nkeys.KeyPair, claims map[string]any) string {
	claims["version"] = 2
	encode := base64.RawURLEncoding.EncodeToString
	body := must(json.Marshal(map[string]any{"iss": must(issuer.PublicKey()), "sub": must(subject.PublicKey()), "iat": 1, "nats": claims}))
	text := encode([]byte(`{"typ":"JWT","alg":"ed25519-nkey"}`)) + "." + encode(body)
	return text + "." + encode(must(issuer.Sign([]byte(text))))
}

func TestNATSAuthentication(t *testing.T) {
	server(t, "jetstream") // skips the test if nats-server is not installed
	operator, system, account, member := must(nkeys.CreateOperator()), must(nkeys.CreateAccount()), must(nkeys.CreateAccount()), must(nkeys.CreateUser())
	seed, otherSeed := string(must(member.Seed())), string(must(must(nkeys.CreateUser()).Seed()))
	jwt := natsJWT(account, member, map[string]any{"type": "user", "subs": -1, "data": -1, "payload": -1})
	credsFile := func(seed string) string {
		return "-----BEGIN NATS USER JWT-----\n" + jwt + "\n------END NATS USER JWT------\n\n-----BEGIN USER NKEY SEED-----\n" + seed + "\n------END USER NKEY SEED------\n"
	}
	unlimited := map[string]int{"subs": -1, "data": -1, "payload": -1, "conn": -1, "disk_storage": -1, "streams": -1, "consumer": -1}
	operatorMode := fmt.Sprintf("operator: %q\nsystem_account: %s\nresolver: MEMORY\nresolver_preload {%[2]s: %q, %s: %q}",
		natsJWT(operator, operator, map[string]any{"type": "operator"}),
		must(system.PublicKey()), natsJWT(operator, system, map[string]any{"type": "account"}),
		must(account.PublicKey()), natsJWT(operator, account, map[string]any{"type": "account", "limits": unlimited}))

	for name, c := range map[string]struct {
		settings     string
		login        nats.Option
		wrong, valid target.NATS
	}{
		"token": {
			fmt.Sprintf("authorization {token: %q, timeout: 60}", password), nats.Token(password),
			target.NATS{Token: targettest.WrongSecret}, target.NATS{Token: password},
		},
		"NKey seed": {
			fmt.Sprintf("authorization {users: [{nkey: %s}], timeout: 60}", must(member.PublicKey())), nats.Nkey(must(member.PublicKey()), member.Sign),
			target.NATS{Credentials: otherSeed}, target.NATS{Credentials: seed},
		},
		"credentials file": {
			operatorMode + "\nauthorization {timeout: 60}", nats.UserJWTAndSeed(jwt, seed),
			target.NATS{Credentials: credsFile(otherSeed)}, target.NATS{Credentials: credsFile(seed)},
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := startJetStream(t, &jetStream{host: must(newHost("nats")), authorization: c.settings, login: c.login})
			use := func(s target.NATS) func(*target.Config) {
				return func(c *target.Config) { c.Settings = target.Settings{NATS: s} }
			}
			checkLogin(t, d, use(c.wrong), use(c.valid))
		})
	}
}

func TestClientCertificate(t *testing.T) {
	server(t, "jetstream") // skips the test if nats-server is not installed
	_, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	der := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	certificates := []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}

	j := newJetStream(must(newHost("nats")))
	j.clientCA, j.trust.Certificates = j.path("client.pem"), certificates
	if err := os.WriteFile(j.clientCA, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	checkLogin(t, startJetStream(t, j), func(*target.Config) {}, func(c *target.Config) { c.TLS = j.trust })
}

func startJetStream(t *testing.T, j *jetStream) targettest.Destination {
	t.Cleanup(j.Close)
	if err := j.Start(context.Background()); err != nil {
		t.Fatal(err)
	}
	return direct(t, create(t, j))
}
