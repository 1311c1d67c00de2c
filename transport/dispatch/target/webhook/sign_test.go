package webhook

import (
	"strings"
	"testing"
)

func TestParseSecret(t *testing.T) {
	for text, want := range map[string]string{
		"whsec_" + strings.Repeat("A", 21) + "A==": "",
		"whsec_" + strings.Repeat("A", 22):         "", // without padding
		strings.Repeat("x", 16):                    "",
		strings.Repeat("x", 15):                    "a key of 15 bytes; it must be 16 to 256",
		strings.Repeat("x", 257):                   "a key of 257 bytes",
		"whsec_AAAA":                               "a key of 3 bytes",
		"whsec_geheim!":                            "is not base64 after whsec_",
		"":                                         "a key of 0 bytes",
	} {
		_, err := ParseSecret(text)
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
		if err != nil && strings.Contains(err.Error(), "geheim") {
			t.Errorf("the error repeats the secret: %v", err)
		}
	}
}
