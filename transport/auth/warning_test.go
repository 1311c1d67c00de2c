package auth

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
)

func TestIneffectiveCapabilitiesAreReported(t *testing.T) {
	k := tokenKeys(t)
	var got Warning
	k.Warn.Store(new(func(w Warning) { got = w }))
	const capability = `{"a":["*"]}`
	for _, c := range []struct {
		header map[string]any
		claim  any
		want   string
	}{
		{map[string]any{"kid": "demo.root"}, json.RawMessage("null"), "is null"},
		{map[string]any{"kid": "demo.root", claimCapability: capability}, nil, "is in the header"},
		{map[string]any{"kid": "demo.root", claimCapability: capability}, capability, ""},
		{map[string]any{"kid": "demo.root"}, nil, ""},
	} {
		got = Warning{}
		token := signWith(t, jwt.SigningMethodHS256, c.header, "secret", jwt.MapClaims{claimCapability: c.claim})
		_, err := k.Authenticate(Credentials{Token: token})
		warned := strings.Contains(got.Event, "all rights of its key")
		if err != nil || warned != (c.want != "") || !strings.Contains(got.Detail, c.want) {
			t.Errorf("header %v, claim %s: %+v, %v", c.header, c.claim, got, err)
		}
	}
}
