package signature

import (
	"strings"
	"testing"
)

func TestRedactHidesMisplacedCredentials(t *testing.T) {
	for _, secret := range []string{"short", "a-longer-secret"} {
		valid := Sign(secret, "text")
		for _, auth := range []string{valid, "key" + valid, secret, secret + ":" + valid} {
			if got := Redact(CheckAuth("key", secret, "text", auth).Error(), secret); strings.Contains(got, secret) || strings.Contains(got, valid[:16]) {
				t.Errorf("auth %q is shown as %s", auth, got)
			}
		}
	}
}
