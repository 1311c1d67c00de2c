package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Requests carry the headers of Standard Webhooks: an id that names the batch, the time of the attempt, and, where the
// rule has secrets, signatures of both and the body with each secret.
const (
	headerID        = "Webhook-Id"
	headerTimestamp = "Webhook-Timestamp"
	headerSignature = "Webhook-Signature"
)

const (
	// SecretPrefix marks a secret as base64.
	SecretPrefix   = "whsec_"
	secretBytesMin = 16
	secretBytesMax = 256
)

// ParseSecret returns the keys that a secret stands for; each gives a signature. Libraries of Standard Webhooks take off
// "whsec_", if it is there, and decode the rest as base64. A secret without it is also the key as it stands, since receivers may
// have been written for that; text that is no base64 is only that. Errors never repeat the secret.
func ParseSecret(text string) (keys [][]byte, err error) {
	encoded, prefixed := strings.CutPrefix(text, SecretPrefix)
	if prefixed {
		key, err := base64.RawStdEncoding.Strict().DecodeString(strings.TrimRight(encoded, "="))
		if err != nil {
			return nil, errors.New("is not base64 after " + SecretPrefix)
		}
		return [][]byte{key}, checkKey(key)
	}
	if err := checkKey([]byte(text)); err != nil {
		return nil, err
	}
	keys = [][]byte{[]byte(text)} // its signature goes first: some receivers look at one only
	if key, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(text, "=")); err == nil {
		keys = append(keys, key)
	}
	return keys, nil
}

func checkKey(key []byte) error {
	if len(key) < secretBytesMin || len(key) > secretBytesMax {
		return fmt.Errorf("is a key of %d bytes; it must be %d to %d bytes long", len(key), secretBytesMin, secretBytesMax)
	}
	return nil
}

// signer makes the webhook headers of one rule. It is immutable.
type signer struct {
	keys [][]byte // none: requests are not signed
}

// CheckSecrets returns an error for the first invalid secret.
func CheckSecrets(secrets []string) error {
	_, err := newSigner(secrets)
	return err
}

func newSigner(secrets []string) (*signer, error) {
	s := &signer{}
	for i, text := range secrets {
		keys, err := ParseSecret(text)
		if err != nil {
			return nil, fmt.Errorf("secret %d %w", i+1, err)
		}
		s.keys = append(s.keys, keys...)
	}
	return s, nil
}

// sign sets the headers for one attempt to send a batch.
func (s *signer) sign(h http.Header, now time.Time, id string, body []byte) {
	timestamp := strconv.FormatInt(now.Unix(), 10)
	h.Set(headerID, id)
	h.Set(headerTimestamp, timestamp)
	if len(s.keys) == 0 {
		return
	}
	var signatures []byte
	for i, key := range s.keys {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(id + "." + timestamp + "."))
		mac.Write(body)
		if i > 0 {
			signatures = append(signatures, ' ')
		}
		signatures = base64.StdEncoding.AppendEncode(append(signatures, "v1,"...), mac.Sum(nil))
	}
	h.Set(headerSignature, string(signatures))
}
