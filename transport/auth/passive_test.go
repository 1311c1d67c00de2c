package auth

import (
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

func TestPassiveComesFromTheKeyOrAClaim(t *testing.T) {
	keys := NewKeys([]Key{
		{App: "demo", ID: "agent", Secret: "s", Capability: AllowAll(), Passive: true},
		{App: "demo", ID: "root", Secret: "s", Capability: AllowAll()},
	})
	now := time.Now()
	claiming := func(key string, value any) Credentials {
		return Credentials{Token: sign(t, key, "s", jwt.MapClaims{"iat": now.Unix(), "exp": now.Unix() + 60, ClaimPassive: value})}
	}
	issued, err := keys.Issue("demo.agent", &TokenRequest{}, &Identity{KeyName: "demo.agent"}, now)
	signed, signErr := PassiveJWT("demo.root:s", now)
	if err != nil || signErr != nil {
		t.Fatal(err, signErr)
	}
	for name, c := range map[string]struct {
		Credentials
		want bool
	}{
		"an ordinary key":                {Credentials{Key: "demo.root:s"}, false},
		"a passive key":                  {Credentials{Key: "demo.agent:s"}, true},
		"a token of a passive key":       {Credentials{Token: issued.Token}, true},
		"a false claim of a passive key": {claiming("demo.agent", false), true},
		"a false claim":                  {claiming("demo.root", false), false},
		"a true claim":                   {claiming("demo.root", true), true},
		"PassiveJWT":                     {Credentials{Token: signed}, true},
	} {
		if id, err := keys.Authenticate(c.Credentials); err != nil || id.Passive != c.want {
			t.Errorf("%s: passive is %v, error %v", name, id.Passive, err)
		}
	}
	if _, err := keys.Authenticate(claiming("demo.root", "yes")); err == nil {
		t.Error("a claim that is not a boolean was accepted")
	}
}
