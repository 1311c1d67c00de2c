package bom

import "testing"

func TestStrip(t *testing.T) {
	for text, want := range map[string]string{
		"":                      "",
		"é":                     "é",
		"\ufeff":                "",
		"\ufeffé\ufeff":         "é\ufeff",
		"\ufeff\xe9":            "\xe9",
		"\xff\xfe\xe9\x00a\x00": "éa",
		"\xfe\xff\x00\xe9":      "é",
		"\xff\xfea\x00b":        "a\ufffd",
		"\xff":                  "\xff",
		"\xef\xbb":              "\xef\xbb",
	} {
		if got := string(Strip([]byte(text))); got != want {
			t.Errorf("Strip(%q) = %q, want %q", text, got, want)
		}
	}
}
