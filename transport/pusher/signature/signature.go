// Package signature creates and verifies the HMAC-SHA256 signatures of Pusher's subscriptions, sign-ins, API requests and webhooks.
package signature

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"innkeeper/transport/web/redact"
)

// ErrInvalid is wrapped by the error for a signature that does not match the secret.
var ErrInvalid = errors.New("invalid signature")

// Sign returns the signature of a text, in hexadecimal.
func Sign(secret, text string) string { return hex.EncodeToString(sum(secret, text)) }

func sum(secret, text string) []byte {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// Valid compares a signature with that of a text, in constant time.
func Valid(secret, text, signature string) bool {
	given, err := hex.DecodeString(signature)
	return err == nil && hmac.Equal(given, sum(secret, text))
}

// Subscription returns the text that authorizes a subscription. channelData may be empty.
func Subscription(socketID, channel, channelData string) string {
	if channelData == "" {
		return socketID + ":" + channel
	}
	return socketID + ":" + channel + ":" + channelData
}

// SignIn returns the text that authenticates a user.
func SignIn(socketID, userData string) string { return socketID + "::user::" + userData }

// CheckAuth verifies the auth field of a client's message, which has the form KEY:SIGNATURE.
func CheckAuth(key, secret, text, auth string) error {
	givenKey, given, ok := strings.Cut(auth, ":")
	given = strings.TrimPrefix(given, ":user::") // the form in Pusher's protocol documentation
	switch {
	case !ok:
		return fmt.Errorf("auth is %.80q, but must be KEY:SIGNATURE as returned by your authorization endpoint", auth)
	case givenKey != key:
		return fmt.Errorf("auth was signed with the key %.80q, but the connection uses the key %q", givenKey, key)
	case !Valid(secret, text, given):
		return fmt.Errorf("%w: expected the HMAC SHA256 hex digest of %.300q; check the app's secret", ErrInvalid, text)
	}
	return nil
}

var hexSignature = regexp.MustCompile(`[0-9a-fA-F]{40,}`)

// Redact removes signatures and the secret from an error message, which quotes them if a backend has put them into the wrong field.
func Redact(message, secret string) string {
	if len(secret) >= 8 {
		message = strings.ReplaceAll(message, secret, redact.Hidden)
	} else { // it may also be a part of a word
		message = strings.ReplaceAll(message, strconv.Quote(secret), strconv.Quote(redact.Hidden))
	}
	return hexSignature.ReplaceAllString(message, redact.Hidden)
}
