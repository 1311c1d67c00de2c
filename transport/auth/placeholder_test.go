package auth

import (
	"crypto/rand"
	"testing"
)

func TestPlaceholder(t *testing.T) {
	for _, secret := range []string{"secret", "app-secret", "changeme", "CHANGE_ME", "my_secret", "secret123", "your-secret-key-here", "<secret>", "123456", "xxxxxxxx"} {
		if !Placeholder(secret) {
			t.Errorf("%q is not recognized", secret)
		}
	}
	for _, secret := range []string{"", "7ad3773142a6692b25b8", "correct-horse-battery", "x7Rq2", "83749201746583920174"} {
		if Placeholder(secret) {
			t.Errorf("%q is taken for a placeholder", secret)
		}
	}
	for range 1000 {
		if secret := rand.Text()[:12]; Placeholder(secret) {
			t.Errorf("the random %q is taken for a placeholder", secret)
		}
	}
}
