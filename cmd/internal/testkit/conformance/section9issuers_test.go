package conformance

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"maps"
	"math/big"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"innkeeper/cluster/memnet"
	"innkeeper/cmd/node/config"
)

// login is an identity provider with OpenID Connect discovery. It publishes public keys for each algorithm.
type login struct {
	server *http.Server
	served chan struct{}

	mu   sync.Mutex
	keys map[string]crypto.Signer // by kid
}

const (
	loginIP       = "10.9.0.9"
	loginURL      = "http://" + loginIP
	loginAudience = "chat"
)

// loginIssuers are what the configuration of the nodes says of it.
var loginIssuers = []config.Issuer{{Issuer: loginURL, Audience: loginAudience, Key: "root"}}

// loginKeys are a private key for each algorithm; making them takes long.
var loginKeys = sync.OnceValue(func() map[string]crypto.Signer {
	made := func(key crypto.Signer, err error) crypto.Signer {
		if err != nil {
			panic(err)
		}
		return key
	}
	rs := made(rsa.GenerateKey(rand.Reader, 2048))
	return map[string]crypto.Signer{
		"RS256": rs, "RS384": rs, "RS512": rs, "PS256": rs,
		"ES256": made(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), "ES384": made(ecdsa.GenerateKey(elliptic.P384(), rand.Reader)),
		"EdDSA": newEd25519(),
	}
})

func newEd25519() crypto.Signer {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		panic(err)
	}
	return key
}

func openLogin(t *testing.T, host *memnet.Host) *login {
	listener, err := host.Listen(loginIP + ":80")
	if err != nil {
		t.Fatal(err)
	}
	l := &login{served: make(chan struct{}), keys: maps.Clone(loginKeys())}
	l.server = &http.Server{Handler: l}
	go func() { defer close(l.served); l.server.Serve(listener) }()
	return l
}

func (l *login) close() {
	l.server.Close()
	<-l.served
}

func (l *login) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		json.NewEncoder(w).Encode(m{"issuer": loginURL, "jwks_uri": loginURL + "/keys"})
	case "/keys":
		list := []m{}
		for _, kid := range slices.Sorted(maps.Keys(l.keys)) {
			list = append(list, publicJWK(kid, l.keys[kid].Public()))
		}
		json.NewEncoder(w).Encode(m{"keys": list})
	default:
		http.NotFound(w, r)
	}
}

func publicJWK(kid string, public crypto.PublicKey) m {
	text := base64.RawURLEncoding.EncodeToString
	switch p := public.(type) {
	case *rsa.PublicKey:
		return m{"kid": kid, "use": "sig", "kty": "RSA", "n": text(p.N.Bytes()), "e": text(big.NewInt(int64(p.E)).Bytes())}
	case *ecdsa.PublicKey:
		point, _ := p.Bytes()
		half := len(point) / 2
		return m{"kid": kid, "use": "sig", "kty": "EC", "crv": p.Params().Name, "x": text(point[1 : 1+half]), "y": text(point[1+half:])}
	case ed25519.PublicKey:
		return m{"kid": kid, "kty": "OKP", "crv": "Ed25519", "x": text(p)}
	}
	panic("no such key")
}

// token is a JWT for alice, signed with the key of that id; claims are over its own.
func (l *login) token(alg, kid string, claims m) string {
	l.mu.Lock()
	key := l.keys[kid]
	l.mu.Unlock()
	now := time.Now().Unix()
	all := jwt.MapClaims{"iss": loginURL, "aud": []string{loginAudience, "account"}, "sub": "alice", "iat": now, "exp": now + 3600}
	maps.Copy(all, jwt.MapClaims(claims))
	t := jwt.NewWithClaims(jwt.GetSigningMethod(alg), all)
	t.Header["kid"] = kid
	text, err := t.SignedString(key)
	if err != nil {
		panic(err)
	}
	return text
}

// identityProviders is about JWTs that others sign with a private key.
func identityProviders() (list []check) {
	for _, alg := range []string{"RS256", "RS384", "RS512", "PS256", "ES256", "ES384", "EdDSA"} {
		list = append(list, check{section: "9.4", name: "a JWT of an identity provider with " + alg, run: func(e *env) {
			token, name := e.login.token(alg, alg, m{"x-ably-capability": `{"a":["publish"],"b":["subscribe"]}`}), "a"
			for node := range 3 {
				c := e.connect(node, "access_token="+token)
				e.is("clientId", c.details()["clientId"], "alice")
				c.publish(name, text("a", "b"))
				e.fails(c.nacked("b", text("a", "b")), 40160, 401)
				e.post(node, channelPath(name)+"/messages", text("a", "b"), "Authorization: "+bearer(token))
				e.refuses(e.rest(node, "POST", channelPath("b")+"/messages", text("a", "b"), "Authorization: "+bearer(token)), 40160, 401)
			}
		}})
	}
	refused := func(what string, code, restCode int64, token func(*env) string) {
		list = append(list, check{section: "9.4", name: "a JWT of an identity provider " + what, run: func(e *env) {
			token := token(e)
			for node := range 2 {
				e.fails(e.refused(node, "access_token="+token), code, 401)
				e.refuses(e.rest(node, "GET", channelPath("a"), nil, "Authorization: "+bearer(token)), restCode, 401)
			}
		}})
	}
	refused("for another service", 40144, 40144, func(e *env) string { return e.login.token("ES256", "ES256", m{"aud": "shop"}) })
	refused("that is not configured", 40144, 40144, func(e *env) string { return e.login.token("ES256", "ES256", m{"iss": "http://10.9.0.8"}) })
	refused("that has expired", 40142, 40140, func(e *env) string { return e.login.token("ES256", "ES256", m{"exp": time.Now().Unix() - 1}) })
	refused("with another signature", 40144, 40144, func(e *env) string {
		token := e.login.token("RS256", "RS256", nil)
		return token[:len(token)-10] + "AAAAAAAAAA"
	})
	refused("whose public key is taken for a shared secret", 40144, 40144, func(e *env) string {
		public := publicJWK("RS256", loginKeys()["RS256"].Public())
		secret, _ := json.Marshal(public)
		return sign(string(secret), m{"alg": "HS256", "typ": "JWT", "kid": "RS256"}, m{"iss": loginURL, "aud": loginAudience, "sub": "alice"})
	})
	return append(list, check{section: "9.4", name: "an identity provider gets a new key", run: func(e *env) {
		kid := e.name("key")
		time.Sleep(time.Minute) // the nodes have fetched keys by now, and not just now
		e.login.mu.Lock()
		e.login.keys[kid] = newEd25519()
		e.login.mu.Unlock()
		for node := range 3 {
			c := e.connect(node, "access_token="+e.login.token("EdDSA", kid, nil))
			c.send(m{"action": reauth, "auth": m{"accessToken": e.login.token("EdDSA", kid, nil)}})
			c.expect(connected)
		}
	}})
}
