package apiclient

import (
	"net/http/httptest"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

func TestProxyNeverSeesCredentials(t *testing.T) {
	const proxy = "http://proxy.example:3128"
	w := terminal.Env{Environ: []string{"HTTP_PROXY=" + proxy, "http_proxy=" + proxy, "https_proxy=" + proxy, "NO_PROXY=.internal"}}
	t.Setenv("HTTP_PROXY", proxy)
	for _, c := range []struct {
		flag, named, request string
		proxied              bool
	}{
		{"admin", "node1.example:8180", "http://node1.example:8180/cluster", false},
		{"admin", "127.0.0.1:8180", "http://203.0.113.2:8180/cluster/leader/transfer", false},
		{"url", "broker.example:8080", "http://broker.example:8080/channels", false},
		{"admin", "https://ops.example", "https://ops.example/cluster", true},
		{"admin", "https://ops.example", "https://node2.example:8180/connections", false},
		{"admin", "https://10.0.0.1:8180", "https://10.0.0.1:8180/cluster", false},
		{"admin", "https://node1.internal", "https://node1.internal/cluster", false},
		{"url", "https://broker.example", "https://broker2.example/channels", true},
	} {
		base, err := TrustFlags{}.Open(w, c.flag, c.named)
		if err != nil {
			t.Fatal(err)
		}
		via, err := base.Transport().Proxy(httptest.NewRequest("GET", c.request, nil))
		if err != nil || (via != nil) != c.proxied {
			t.Errorf("--%s %s: %s uses the proxy %v (%v), want proxied: %v", c.flag, c.named, c.request, via, err, c.proxied)
		}
	}
}
