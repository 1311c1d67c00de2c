package auth

import "testing"

func TestGuessable(t *testing.T) {
	for secret, want := range map[string]bool{
		"": true, "SECRET": true, "7ad3773142a6692b25b": true, "abababababababababababababab": true,
		"change-me-to-a-long-secret": true, "whsec_7ad3773142a6692b": true,
		"12345678901234567890": true, "abcdefghijklmnopqrstuvwxyz": true, "your-256-bit-secret-goes-here": true,
		"my_super_secret_key_change_me_in_production": true, "REPLACE_THIS_With_Your_own_value": true,
		"550e8400-e29b-41d4-a716-446655440000": false, "kQzR-tXwB_mNvLpYsHdGfJcE": false,
		"7ad3773142a6692b25b8": false, "whsec_7ad3773142a6692b25b8": false, "QH4ZK2WMRT7XNB5CJ3VDLF6YPA": false,
	} {
		if got := Guessable(secret); got != want {
			t.Errorf("%q: %v", secret, got)
		}
	}
}
