package ably

import (
	"net/http"
	"net/url"
	"testing"
)

// ably-python names itself in a header, the others in the query.
func TestWhoNeedsHeartbeats(t *testing.T) {
	for _, c := range []struct {
		query, agent string
		needs        bool
	}{
		{"v=2", "ably-python/2.1.3 python/3.12.0", true},
		{"agent=ably-java/1.7.2", "", true},
		{"lib=dotnet-1.2.4", "", true},
		{"heartbeats=false&agent=ably-js/2.28.0", "", false},
		{"heartbeats=false", "ably-python/3.0.0", false},
		{"heartbeats=bounce", "", true},
		{"v=5", "", false},
	} {
		query, err := url.ParseQuery(c.query)
		if err != nil {
			t.Fatal(err)
		}
		header := http.Header{}
		if c.agent != "" {
			header.Set("Ably-Agent", c.agent)
		}
		if got := needsHeartbeats(query, header); got != c.needs {
			t.Errorf("%s, Ably-Agent %q: %v, want %v", c.query, c.agent, got, c.needs)
		}
	}
}
