package dispatch

import (
	"strings"
	"testing"
)

func TestAttemptsShowRequestsWithoutSecrets(t *testing.T) {
	r := &Rule{Headers: map[string]string{"Authorization": "Bearer a-long-secret"}}
	filler := strings.Repeat("x", requestShown-4)
	for body, want := range map[string]string{
		`{"a":"a-long-secret"}`:  `{"a":"xxxxx"}`,
		filler + "a-long-secret": filler + "xxxx…",
		filler + "abc€":          filler + "abc…",
		"\x82\xa1a\x00":          "4 bytes of binary data",
	} {
		var a Attempt
		if a.SetRequest(r, []byte(body)); a.Request != want {
			t.Errorf("got %q, want %q", a.Request, want)
		}
	}
}

func TestDestinationsHaveNoCredentials(t *testing.T) {
	for url, want := range map[string]Destination{
		"https://u:password@hooks.internal.example/events?token=abc": {"Webhook", "https://u:xxxxx@hooks.internal.example/xxxxx"},
		"https://chat.example/services/T01/AbCdEfGh0123456789":       {"Webhook", "https://chat.example/xxxxx"},
		"https://shop.example/v1/hooks/s3cr3t":                       {"Webhook", "https://shop.example/xxxxx"},
		"grpc://backend:9000":                                        {"gRPC", "grpc://backend:9000"},
	} {
		if got := (&Rule{URL: url}).Destination(); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
