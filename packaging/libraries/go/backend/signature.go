package backend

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

const (
	// maxClockDifference is the tolerance for a webhook's timestamp. It limits how long a captured request can be replayed.
	maxClockDifference = 5 * time.Minute
	minSecretBytes     = 16
)

// signingKeys verify requests according to the Standard Webhooks specification.
type signingKeys [][]byte

// parseSecrets decodes the secrets that start with "whsec_". A node signs with the literal text of every other secret.
func parseSecrets(secrets []string) (keys signingKeys, err error) {
	if len(secrets) == 0 {
		return nil, errors.New("a signing secret is required; set Secrets to the target.secrets of the rule")
	}
	for i, secret := range secrets {
		key := []byte(secret)
		if encoded, ok := strings.CutPrefix(strings.TrimSpace(secret), "whsec_"); ok {
			if key, err = base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "=")); err != nil {
				return nil, fmt.Errorf("secret %d is not base64 after whsec_", i+1)
			}
		}
		if len(key) < minSecretBytes {
			return nil, fmt.Errorf("secret %d has %d bytes; it must be one of the rule's target.secrets, which have at least %d", i+1, len(key), minSecretBytes)
		}
		keys = append(keys, key)
		if trimmed := strings.TrimSpace(secret); string(key) == secret && trimmed != secret && len(trimmed) >= minSecretBytes {
			keys = append(keys, []byte(trimmed)) // it was probably read from a file that ends with a line break
		}
	}
	return keys, nil
}

// checkHeaders refuses a request that cannot be valid, so that its body need not be read.
func checkHeaders(h http.Header, now time.Time) error {
	seconds, err := strconv.ParseInt(h.Get("Webhook-Timestamp"), 10, 64)
	if err != nil || h.Get("Webhook-Signature") == "" {
		return errors.New("the request is not signed; set target.secrets in the rule")
	}
	if difference := now.Sub(time.Unix(seconds, 0)).Abs(); difference > maxClockDifference {
		return fmt.Errorf("the request's timestamp differs from this clock by %v, and the limit is %v", difference.Round(time.Second), maxClockDifference)
	}
	return nil
}

func (keys signingKeys) verify(h http.Header, body []byte) error {
	for _, key := range keys {
		expected := signatureOf(key, h, body)
		for signature := range strings.FieldsSeq(h.Get("Webhook-Signature")) {
			if hmac.Equal([]byte(signature), expected) {
				return nil
			}
		}
	}
	return errors.New("the signature matches no secret; use the rule's secret, and do not modify the body")
}

func signatureOf(key []byte, h http.Header, body []byte) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(h.Get("Webhook-Id") + "." + h.Get("Webhook-Timestamp") + "."))
	mac.Write(body)
	return base64.StdEncoding.AppendEncode([]byte("v1,"), mac.Sum(nil))
}
