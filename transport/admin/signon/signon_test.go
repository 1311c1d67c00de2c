package signon

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"io"
	"maps"
	"math/big"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// idp is an identity provider at which everybody is signed in as the one in its claims.
type idp struct {
	*httptest.Server
	key       *rsa.PrivateKey
	claims    jwt.MapClaims
	bend      func(jwt.MapClaims) // changes an identity token before it is signed
	refuse    bool
	challenge string
	nonce     string
	scope     string         // as requested
	metadata  map[string]any // added to the discovery document
	userinfo  map[string]any
	keyID     string // under which the key is published
}

func newIDP(t *testing.T) *idp {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	p := &idp{key: key, keyID: "1", claims: jwt.MapClaims{"sub": "7", "preferred_username": "ann", "groups": []string{"staff", "sre"}}}
	mux := http.NewServeMux()
	say := func(w http.ResponseWriter, v any) {
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(v)
	}
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		metadata := map[string]any{"issuer": p.URL, "authorization_endpoint": p.URL + "/authorize", "token_endpoint": p.URL + "/token",
			"jwks_uri": p.URL + "/keys", "id_token_signing_alg_values_supported": []string{"RS256"}}
		maps.Copy(metadata, p.metadata)
		say(w, metadata)
	})
	mux.HandleFunc("/userinfo", func(w http.ResponseWriter, _ *http.Request) { say(w, p.userinfo) })
	mux.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) {
		say(w, map[string]any{"keys": []any{map[string]string{"kty": "RSA", "kid": p.keyID, "alg": "RS256", "use": "sig",
			"n": base64.RawURLEncoding.EncodeToString(key.N.Bytes()), "e": base64.RawURLEncoding.EncodeToString(big.NewInt(int64(key.E)).Bytes())}}})
	})
	mux.HandleFunc("/authorize", func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		if q.Get("client_id") != "innkeeper" || q.Get("response_type") != "code" || q.Get("code_challenge_method") != "S256" || !strings.Contains(q.Get("scope"), "openid") {
			t.Errorf("asked for %v", q)
		}
		p.challenge, p.nonce, p.scope = q.Get("code_challenge"), q.Get("nonce"), q.Get("scope")
		back := url.Values{"state": {q.Get("state")}, "code": {"a-code"}}
		if p.refuse {
			back = url.Values{"state": {q.Get("state")}, "error": {"access_denied"}, "error_description": {"<b>no"}}
		}
		http.Redirect(w, r, q.Get("redirect_uri")+"?"+back.Encode(), http.StatusFound)
	})
	mux.HandleFunc("/token", func(w http.ResponseWriter, r *http.Request) {
		id, secret, _ := r.BasicAuth()
		sum := sha256.Sum256([]byte(r.PostFormValue("code_verifier")))
		if id != "innkeeper" || secret != "a-secret-of-the-client" || r.PostFormValue("code") != "a-code" || base64.RawURLEncoding.EncodeToString(sum[:]) != p.challenge {
			w.WriteHeader(http.StatusBadRequest)
			say(w, map[string]string{"error": "invalid_grant"})
			return
		}
		claims := maps.Clone(p.claims)
		maps.Copy(claims, jwt.MapClaims{"iss": p.URL, "aud": "innkeeper", "nonce": p.nonce, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Minute).Unix()})
		if p.bend != nil {
			p.bend(claims)
		}
		token := jwt.NewWithClaims(jwt.SigningMethodRS256, claims)
		token.Header["kid"] = "1"
		text, err := token.SignedString(key)
		if err != nil {
			t.Error(err)
		}
		say(w, map[string]any{"access_token": "x", "token_type": "Bearer", "id_token": text})
	})
	p.Server = httptest.NewServer(mux)
	t.Cleanup(p.Close)
	return p
}

// dashboard is a node below a path, whose sessions are noted.
func dashboard(t *testing.T, c Config, inspect ...func(*Provider)) (at string, signedIn *string) {
	signedIn = new(string)
	mux := http.NewServeMux()
	server := httptest.NewServer(http.StripPrefix("/ops", mux))
	t.Cleanup(server.Close)
	c.URL, c.ClientID, c.ClientSecret = server.URL+"/ops/", "innkeeper", "a-secret-of-the-client"
	c.Session = func(_ http.ResponseWriter, name string, _ bool) { *signedIn = name }
	p := New(c)
	for _, f := range inspect {
		f(p)
	}
	mux.HandleFunc("/sign-on", p.Start)
	mux.HandleFunc("/signed-on", p.Finish)
	mux.HandleFunc("/dashboard/sign-in.html", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "the page") })
	return server.URL + "/ops", signedIn
}

// open follows an address as a browser does, and returns what is shown at the end.
func open(t *testing.T, browser *http.Client, address string) (status int, text string) {
	t.Helper()
	res, err := browser.Get(address)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	b, _ := io.ReadAll(res.Body)
	return res.StatusCode, string(b)
}

func newBrowser() *http.Client {
	jar, _ := cookiejar.New(nil)
	return &http.Client{Jar: jar}
}

func TestWhoIsSignedIn(t *testing.T) {
	p := newIDP(t)
	mail := func(verified any) jwt.MapClaims {
		return jwt.MapClaims{"sub": "7", "email": "ann@example.com", "email_verified": verified}
	}
	for about, c := range map[string]struct {
		claims jwt.MapClaims
		claim  string
		values []string
		bend   func(jwt.MapClaims)
		want   string // name, or a part of the reason behind "!"
	}{
		"one of a group":          {p.claims, "groups", []string{"ops", "sre"}, nil, "ann"},
		"of no such group":        {p.claims, "groups", []string{"ops"}, nil, `!"ann" may not read the dashboard: the claim "groups"`},
		"without the claim":       {p.claims, "roles", []string{"ops", ""}, nil, "!may not read"},
		"a claim with one value":  {p.claims, "preferred_username", []string{"ann"}, nil, "ann"},
		"an address":              {mail(true), "email", []string{"ann@example.com"}, nil, "ann@example.com"},
		"an address in capitals":  {mail(true), "email", []string{"Ann@Example.COM"}, nil, "ann@example.com"},
		"an address that folds":   {mail(true), "email", []string{"ann@e\u017fample.com", "ann@example.\u212aom"}, nil, "!may not read"},
		"a group in capitals":     {p.claims, "groups", []string{"SRE"}, nil, "!may not read"},
		"an unverified address":   {mail(false), "email", []string{"ann@example.com"}, nil, "!may not read"},
		"a token for another app": {p.claims, "groups", []string{"sre"}, func(c jwt.MapClaims) { c["aud"] = "other" }, "!not valid"},
		"of another issuer":       {p.claims, "groups", []string{"sre"}, func(c jwt.MapClaims) { c["iss"] = "https://elsewhere.example" }, "!not valid"},
		"an expired token":        {p.claims, "groups", []string{"sre"}, func(c jwt.MapClaims) { c["exp"] = time.Now().Add(-time.Hour).Unix() }, "!not valid"},
		"an earlier token":        {p.claims, "groups", []string{"sre"}, func(c jwt.MapClaims) { c["nonce"] = "another" }, "!another sign-in attempt"},
	} {
		p.claims, p.bend = c.claims, c.bend
		at, signedIn := dashboard(t, Config{Issuer: p.URL, Claim: c.claim, Values: c.values})
		status, text := open(t, newBrowser(), at+"/sign-on")
		reason, refused := strings.CutPrefix(c.want, "!")
		if refused && (*signedIn != "" || status < 400 || !strings.Contains(text, reason)) || !refused && (*signedIn != c.want || text != "the page") {
			t.Errorf("%s: signed in %q, status %d, %s", about, *signedIn, status, text)
		}
	}
}

func TestOtherEnds(t *testing.T) {
	p := newIDP(t)
	at, signedIn := dashboard(t, Config{Issuer: p.URL, Claim: "groups", Values: []string{"sre"}})
	if status, text := open(t, newBrowser(), at+"/signed-on?code=a-code&state="); status != 400 || !strings.Contains(text, "was not started") {
		t.Errorf("a link from elsewhere: %d %s", status, text)
	}
	begun := newBrowser()
	begun.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	open(t, begun, at+"/sign-on")
	if status, text := open(t, begun, at+"/signed-on?code=a-code&state=x"); status != 400 || !strings.Contains(text, "another sign-in attempt") {
		t.Errorf("an answer for somebody else: %d %s", status, text)
	}
	p.refuse = true
	if status, text := open(t, newBrowser(), at+"/sign-on"); status != 403 || !strings.Contains(text, `"access_denied": "<b>no"`) {
		t.Errorf("refused by the provider: %d %s", status, text)
	}
	gone, _ := dashboard(t, Config{Issuer: p.URL + "/nothing", Claim: "groups", Values: []string{"sre"}})
	if status, text := open(t, newBrowser(), gone+"/sign-on"); status != 502 || !strings.Contains(text, "unexpected response from the identity provider") {
		t.Errorf("no provider: %d %s", status, text)
	}
	if *signedIn != "" {
		t.Errorf("%s is signed in", *signedIn)
	}
}

func TestCookieOfHTTPSIsSecure(t *testing.T) {
	for address, want := range map[string]bool{"https://ops.example.com/": true, "HTTPS://ops.example.com/": true, "http://127.0.0.1:7080/": false} {
		if got := New(Config{URL: address}).cookie("", 0).Secure; got != want {
			t.Errorf("%s: secure %v", address, got)
		}
	}
}
