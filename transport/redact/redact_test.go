package redact

import "testing"

func TestURL(t *testing.T) {
	for text, want := range map[string]string{
		"https://example.org/events":                   "https://example.org/events",
		"https://me:geheim@example.org/@a/events":      "https://me:xxxxx@example.org/@a/events",
		"https://geheim@example.org":                   "https://xxxxx@example.org",
		"https://example.org/e?a=geheim&b=geheim%20&c": "https://example.org/e?a=xxxxx&b=xxxxx&c",
		"https://example.org/e?geheim":                 "https://example.org/e?xxxxx",
		"https://example.org/e#geheim":                 "https://example.org/e",
		"http://me:ge:heim@host:port/%zz":              "http://me:xxxxx@host:port/%zz",
		"me:geheim@example.org/e":                      "me:xxxxx@example.org/e",
		"geheim@example.org":                           "xxxxx@example.org",
		"127.0.0.1:9000/events":                        "127.0.0.1:9000/events",
		"":                                             "",
	} {
		if got := URL(text); got != want {
			t.Errorf("%s is shown as %s, want %s", text, got, want)
		}
	}
}
