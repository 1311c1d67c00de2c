package auth

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

func TestIneffectiveCapabilitiesAreRefused(t *testing.T) {
	k := tokenKeys(t)
	const capability = `{"a":["*"]}`
	for _, c := range []struct {
		inHeader string
		claims   jwt.MapClaims
		want     string
	}{
		{"", jwt.MapClaims{claimCapability: json.RawMessage("null")}, "is null"},
		{claimCapability, nil, "is in the header"},
		{"x-ably-capabilities", nil, "is in the header"},
		{"", jwt.MapClaims{"x-ably-capabilities": capability}, `"x-ably-capabilities" limits nothing`},
		{"", jwt.MapClaims{"X-Ably-Capability": capability}, `"X-Ably-Capability" limits nothing`},
		{"", jwt.MapClaims{"x_ably_capibility": capability}, `"x_ably_capibility" limits nothing`},
		{"", jwt.MapClaims{"x-ably-cpability": capability}, `"x-ably-cpability" limits nothing`},
		{"", jwt.MapClaims{"capability": capability}, `"capability" limits nothing`},
		{"", jwt.MapClaims{"exp": time.Now().Add(time.Hour).UnixMilli()}, "in milliseconds"},
		{"", jwt.MapClaims{"exp": time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC).Unix()}, ""},
		{"", jwt.MapClaims{"capabilities": "another service's", claimCapability: capability}, ""},
		{claimCapability, jwt.MapClaims{claimCapability: capability}, ""},
		{"", jwt.MapClaims{"captcha": true, "escapable": true, claimUser + "capabilities": "of a channel"}, ""},
		{"", nil, ""},
	} {
		header := map[string]any{"kid": "demo.root"}
		if c.inHeader != "" {
			header[c.inHeader] = capability
		}
		_, err := k.Authenticate(Credentials{Token: signWith(t, jwt.SigningMethodHS256, header, "secret", c.claims)})
		if (err != nil) != (c.want != "") || err != nil && !strings.Contains(err.Message, c.want) {
			t.Errorf("header %v, claims %v: got %v, want %q", header, c.claims, err, c.want)
		}
	}
}
