package queryparams

import (
	"net/url"
	"strings"
	"testing"
)

func TestCheckRefusesParametersThatWouldBeIgnored(t *testing.T) {
	for query, want := range map[string]string{
		"period=2026-12":             `"period" is unknown`,
		"account=acme;month=2026-12": "malformed",
		"month=2026-12&account=50%":  "malformed",
	} {
		err := Check(&url.URL{RawQuery: query}, "account", "month")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", query, err, want)
		}
	}
}

func TestCheckAcceptsKnownParameters(t *testing.T) {
	for _, query := range []string{"", "account=a%3Bb&month=2026-12", "&month=2026-12&"} {
		if err := Check(&url.URL{RawQuery: query}, "account", "month"); err != nil {
			t.Errorf("%s: %v", query, err)
		}
	}
}
