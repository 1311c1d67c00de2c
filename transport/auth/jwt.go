package auth

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"innkeeper/transport/auth/jwks"
	"innkeeper/transport/errcode"
	"innkeeper/transport/web/redact"
)

const (
	claimCapability = "x-ably-capability"
	claimClientID   = "x-ably-clientId"
	claimRevocation = "x-ably-revocation-key"
	embeddedToken   = "x-ably-token" // JOSE header or claim

	// issuedLeeway is how far ahead the clock of an issuer may be, for iat and nbf.
	issuedLeeway = 2 * time.Minute
	// carrierLeeway is how much later a JWT may end than the token inside: issuers read the clock again once they have that
	// token, and round it to seconds.
	carrierLeeway = 10 * time.Second
)

// exposedKeyRemedy is for a whole key in a place that clients can read.
const exposedKeyRemedy = "use only the key's name, which ends before the colon, and replace the key if clients have seen it"

// badJWT is one error for everything that is wrong with a JWT, its signature included: clients expect one code and these
// words.
func badJWT(why string) *errcode.Error {
	return errcode.Errorf(errcode.BadJWT, "invalid JWT format: %s", why)
}

// The number of dots in the compact forms: signed is header.claims.signature, encrypted is header.key.iv.ciphertext.tag.
const (
	dotsSigned    = 2
	dotsEncrypted = 4
)

// looksLikeJWT tells JWTs from tokens of ours, which have one dot.
func looksLikeJWT(text string) bool {
	dots := strings.Count(text, ".")
	return dots == dotsSigned || dots == dotsEncrypted
}

// readJWT reads a JWT. It does not look at the clock, except for a JWT of the future. What is trusted depends on the form:
//
//   - An Ably JWT is signed with the secret of the key that its header names in kid (HS256). The signature is verified, and
//     then the claims are trusted as far as the key's own capability goes.
//   - A JWT with an algorithm of public keys comes from an issuer (issuer.go), which its claims iss and aud choose.
//   - A JWT that carries a token of ours in x-ably-token, in its header or, if it is not encrypted, in its claims, was made
//     with a secret of somebody else. Neither its signature nor its encryption can be verified here, and they prove nothing
//     about the client. The token inside counts, and is verified like any other. Of what is around it only exp is used, to
//     end the token earlier.
func (k *Keys) readJWT(text string, now time.Time, inner bool) (*Token, Key, *errcode.Error) {
	parts := strings.Split(text, ".")
	header, ok := readPart(parts[0])
	if !ok {
		return nil, Key{}, badJWT("its header cannot be read")
	}
	if crit, there := header["crit"]; there {
		return nil, Key{}, badJWT(fmt.Sprintf("its header lists critical extensions (crit: %.100v), and this server supports none", crit))
	}
	encrypted := len(parts) == dotsEncrypted+1
	claims, readable := header, false // claims of an encrypted JWT may be repeated in its header (RFC 7519, 5.3)
	if !encrypted {
		claims, readable = readPart(parts[1])
	}
	if why := tooEarly(claims, now); why != "" {
		return nil, Key{}, badJWT(why)
	}
	carried, ok := header[embeddedToken].(string)
	if !ok {
		carried, ok = claims[embeddedToken].(string)
	}
	switch {
	case ok && inner:
		return nil, Key{}, badJWT("tokens are nested more than one level deep")
	case ok:
		return k.readCarrier(carried, claims, now)
	case encrypted:
		return nil, Key{}, badJWT("it is encrypted, and its header has no " + embeddedToken + "; put an Ably token there, or sign the JWT with the key instead")
	case !readable:
		return nil, Key{}, badJWT("its claims cannot be read")
	}
	if alg, _ := header["alg"].(string); jwks.Supports(alg) {
		return k.readIssued(parts, header, claims, now)
	}
	key, err := k.signer(parts, header)
	if err != nil {
		return nil, Key{}, err
	}
	t, why := tokenOfClaims(claims, &key, now)
	if why == "" {
		why = ineffectiveCapability(t, header, claims)
	}
	if why != "" { // the signature is valid, so the key is not the problem
		return nil, Key{}, badJWT(why + "; correct the code that creates the token")
	}
	k.checkSpelling(&key, t, claims)
	return t, key, nil
}

// tooEarly says why a JWT is not valid yet, by its claim nbf.
func tooEarly(claims map[string]any, now time.Time) (why string) {
	nbf, there := claims["nbf"]
	if !there || nbf == nil {
		return ""
	}
	switch begins, ok := millis(nbf); {
	case !ok:
		return "the claim nbf must be a number of seconds"
	case begins > now.Add(issuedLeeway).UnixMilli():
		return fmt.Sprintf("it is not valid before %s (claim nbf)", time.UnixMilli(begins).UTC().Format(time.RFC3339))
	}
	return ""
}

// readPart reads a JSON object in base64, with either alphabet and with padding or without: RFC 7515 asks for the one of URLs
// without, but JWTs made by hand have others, and the signature is over the text as it is.
func readPart(text string) (map[string]any, bool) {
	plain, ok := decodeBase64(text)
	if !ok {
		return nil, false
	}
	var o map[string]any
	d := json.NewDecoder(strings.NewReader(plain))
	d.UseNumber()
	if err := d.Decode(&o); err != nil || o == nil {
		return nil, false
	}
	_, err := d.Token()
	return o, err == io.EOF
}

// signer finds the key that signed a JWT.
func (k *Keys) signer(parts []string, header map[string]any) (Key, *errcode.Error) {
	kid, _ := header["kid"].(string)
	app, id, ok := strings.Cut(kid, ".")
	if !ok || app == "" || id == "" {
		return Key{}, badJWT("the header kid must be the name of a key, appId.keyId")
	}
	key, known := k.find(app, id)
	if !known && strings.Contains(kid, ":") {
		return Key{}, errcode.Errorf(errcode.NotFound, "the kid %.100q of the JWT is a whole key; %s", redact.KeyName(kid), exposedKeyRemedy)
	}
	if !known {
		return Key{}, errcode.Errorf(errcode.NotFound, "no application or key found for the kid %.100q of the JWT", kid)
	}
	signature, ok := decodeBase64(parts[2])
	if !ok || header["alg"] != "HS256" || jwt.SigningMethodHS256.Verify(parts[0]+"."+parts[1], []byte(signature), []byte(key.Secret)) != nil {
		return Key{}, badJWT("the signature does not match the key (HS256)")
	}
	return key, key.tokenRefusal()
}

// readCarrier reads the token that a JWT carries.
func (k *Keys) readCarrier(carried string, claims map[string]any, now time.Time) (*Token, Key, *errcode.Error) {
	if !strings.Contains(carried, ".") {
		return nil, Key{}, badJWT(embeddedToken + " holds no Ably token")
	}
	t, key, err := k.readText(carried, now, true)
	if err != nil {
		return nil, Key{}, err
	}
	if _, there := claims["exp"]; !there {
		return t, key, nil
	}
	expires, ok := millis(claims["exp"])
	if !ok {
		return nil, Key{}, badJWT("the claim exp must be a number of seconds")
	}
	if expires > t.ExpiresMs+carrierLeeway.Milliseconds() {
		return nil, Key{}, badJWT("the claim exp is later than the expiry of the embedded token")
	}
	t.ExpiresMs = min(t.ExpiresMs, expires)
	return t, key, nil
}

func tokenOfClaims(claims jwt.MapClaims, key *Key, now time.Time) (t *Token, why string) {
	t = &Token{KeyName: key.Name(), Whole: true}
	if why := t.readClaims(claims, now); why != "" {
		return nil, why
	}
	var ok bool
	if v, there := claims[claimClientID]; there && v != nil {
		if t.ClientID, ok = identifier(v); !ok {
			return nil, "the claim " + claimClientID + " must be a string or a number"
		}
	}
	if v, there := claims[claimCapability]; there && v != nil {
		c, err := capabilityOfClaim(v)
		if err != nil {
			return nil, "the claim " + claimCapability + ": " + err.Error()
		}
		t.Capability, t.Whole = c, false
	}
	return t, ""
}

// capabilityOfClaim reads a capability that is an object, or its JSON in a string.
func capabilityOfClaim(claim any) (Capability, error) {
	text, ok := claim.(string)
	if !ok {
		encoded, _ := json.Marshal(claim) // it was decoded from JSON
		text = string(encoded)
	}
	return parseTokenCapability(text)
}

// readClaims reads the claims that mean the same whoever signed the JWT: its times, revocation key and user claims.
func (t *Token) readClaims(claims jwt.MapClaims, now time.Time) (why string) {
	var ok bool
	if t.IssuedMs, ok = millis(claims["iat"]); !ok {
		return "the claim iat is missing or not a number of seconds"
	}
	t.inSeconds = t.IssuedMs%1000 == 0
	if t.ExpiresMs, ok = millis(claims["exp"]); !ok {
		return "the claim exp is missing or not a number of seconds"
	}
	if t.ExpiresMs/1000 >= jwks.TimeInMilliseconds {
		return fmt.Sprintf("the claim exp is %v, which is a time in milliseconds, but it must be in seconds", claims["exp"])
	}
	if t.IssuedMs > now.Add(issuedLeeway).UnixMilli() {
		return "the claim iat is in the future"
	}
	if v, there := claims[claimRevocation]; there && v != nil {
		if t.RevocationKey, ok = identifier(v); !ok {
			return "the claim " + claimRevocation + " must be a string or a number"
		}
	}
	if v := claims[ClaimPassive]; v != nil {
		if t.Passive, ok = v.(bool); !ok {
			return "the claim " + ClaimPassive + " must be true or false"
		}
	}
	if why := t.readAssignment(claims); why != "" {
		return why
	}
	t.userClaims, why = readUserClaims(claims)
	return why
}

// identifier reads a claim that names a user or a group. Backends often take it from a numeric database column.
func identifier(claim any) (id string, ok bool) {
	if number, ok := claim.(json.Number); ok {
		return number.String(), true
	}
	id, ok = claim.(string)
	return id, ok
}

// millis reads a time of a claim, in seconds that may have a fraction.
func millis(v any) (int64, bool) {
	n, ok := v.(json.Number)
	if !ok {
		return 0, false
	}
	f, err := n.Float64()
	const longest = 1 << 42 // seconds; in ms it still fits well
	if err != nil || f < 0 || f > longest {
		return 0, false
	}
	return int64(f * 1000), true
}
