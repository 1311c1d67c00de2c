package auth

import (
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"innkeeper/transport/errcode"
)

// Who proves to have a key that opens nothing any more is told why, with codes that ask for no fresh token. Who does not
// prove it hears what a guesser does.
func TestShutKeys(t *testing.T) {
	all, unreadable := ParseCapabilityJSON(defaultText)
	if unreadable != nil {
		t.Fatal(unreadable)
	}
	key := Key{App: "shop", ID: "k", Secret: "secret", Capability: all}
	keys := NewKeys([]Key{key})
	now := time.Now()
	signed := func() *TokenRequest {
		r := &TokenRequest{KeyName: "shop.k", Timestamp: request("shop.k").Timestamp, Nonce: "0123456789abcdef"}
		r.Sign("secret")
		return r
	}
	d, err := keys.Issue("shop.k", signed(), nil, now)
	if err != nil {
		t.Fatal(err)
	}
	claims := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"iat": now.Unix(), "exp": now.Unix() + 60})
	claims.Header["kid"] = "shop.k"
	good, _ := claims.SignedString([]byte("secret"))
	bad, _ := claims.SignedString([]byte("wrong"))
	for _, c := range []struct {
		what string
		shut Shut
		code int
	}{
		{"open", Open, 0},
		{"revoked", KeyRevoked, errcode.KeyRevoked},
		{"of a disabled app", AppDisabled, errcode.AppDisabled},
		{"open again", Open, 0},
	} {
		key.Shut, key.Capability = c.shut, all
		if c.shut != Open {
			key.Capability = Capability{}
		}
		keys.Replace([]Key{key})
		is := func(what string, err *errcode.Error, code int) {
			t.Helper()
			if code == 0 && err != nil || code != 0 && (err == nil || err.Code != code) {
				t.Errorf("%s, %s: %v, want %d", c.what, what, err, code)
			}
		}
		for what, offer := range map[string]Credentials{"the key": {Key: "shop.k:secret"}, "its token": {Token: d.Token}, "its JWT": {Token: good}} {
			code := c.code
			if c.shut == KeyRevoked && offer.Token != "" {
				code = errcode.TokenRevoked
			}
			_, err := keys.Authenticate(offer)
			is(what, err, code)
			_, err = keys.AuthenticateREST(offer)
			is(what+" over REST", err, code)
		}
		_, err := keys.AuthenticateREST(Credentials{Key: "shop.k:wrong"})
		is("a wrong secret", err, errcode.Unauthorized)
		_, err = keys.Authenticate(Credentials{Token: d.Token[:len(d.Token)-4] + "AAAA"})
		is("a forged token", err, errcode.TokenUnknown)
		_, err = keys.Authenticate(Credentials{Token: bad})
		is("a forged JWT", err, errcode.BadJWT)
		_, err = keys.Issue("shop.k", signed(), nil, now)
		is("a token request", err, c.code)
		forged := signed()
		forged.MAC = "AAAA"
		_, err = keys.Issue("shop.k", forged, nil, now)
		is("a forged token request", err, errcode.Unauthorized)
		is("a live connection", keys.Refusal("shop.k"), c.code)
		if got := len(keys.OfApp("shop")) == 1; got != (c.code == 0) {
			t.Errorf("%s: in OfApp: %v", c.what, got)
		}
		if key, known := keys.Lookup("shop", "k"); known != (c.code == 0) || known == key.Capability.Empty() || !keys.HasApp("shop") {
			t.Errorf("%s: %+v, %v", c.what, key, known)
		}
	}
	if err := keys.Refusal("shop.deleted"); err == nil || err.Code != errcode.KeyRevoked {
		t.Errorf("a key that is gone: %v", err)
	}
}

// A key that was revoked in the log and stands in the configuration anew is open, whichever comes first.
func TestShutKeyDoesNotHideAnOpenOne(t *testing.T) {
	open, shut := Key{App: "a", ID: "k", Secret: "new"}, Key{App: "a", ID: "k", Secret: "old", Shut: KeyRevoked}
	for _, list := range [][]Key{{open, shut}, {shut, open}} {
		if key, ok := NewKeys(list).Lookup("a", "k"); !ok || key.Secret != "new" {
			t.Errorf("%+v, %v", key, ok)
		}
	}
}
