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
	t := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.MapClaims{"iat": now.Unix(), "exp": now.Add(TTLMax).Unix(), ClaimPassive: true})
	t.Header["kid"] = app + "." + id
	return t.SignedString([]byte(secret))
}
