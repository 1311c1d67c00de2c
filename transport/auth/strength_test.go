package auth

import "testing"

func TestGuessable(t *testing.T) {
	for secret, want := range map[string]bool{
		"": true, "SECRET": true, "7ad3773142a6692b25b": true, "abababababababababababababab": true,
		"change-me-to-a-long-secret": true, "whsec_7ad3773142a6692b": true,
		"7ad3773142a6692b25b8": false, "whsec_7ad3773142a6692b25b8": false, "QH4ZK2WMRT7XNB5CJ3VDLF6YPA": false,
	} {
		if got := Guessable(secret); got != want {
			t.Errorf("%q: %v", secret, got)
		}
	}
}
