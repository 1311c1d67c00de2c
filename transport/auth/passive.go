package auth

import (
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// ClaimPassive marks a signed credential as passive, in every protocol. A passive client receives the messages of a channel, but is
// left out of its occupancy and its presence set. It is not an operation of a capability, because "*" would include it.
const ClaimPassive = "x-innkeeper-passive"

// PassiveJWT signs a passive JWT with the capability of a key, which is given as appId.keyId:secret.
func PassiveJWT(key string, now time.Time) (string, error) {
	app, id, secret, err := ParseKey(key)
	if err != nil {
		return "", err
	}
	return signJWT(&Key{App: app, ID: id, Secret: secret}, jwt.MapClaims{"iat": now.Unix(), "exp": now.Add(TTLMax).Unix(), ClaimPassive: true}), nil
}

func signJWT(key *Key, claims jwt.MapClaims) string {
	t := jwt.NewWithClaims(jwt.SigningMethodHS256, claims)
	t.Header["kid"] = key.Name()
	text, _ := t.SignedString([]byte(key.Secret)) // HMAC accepts any key, and the claims always encode
	return text
}
