package backend

import (
	"context"
	"errors"
	"net/netip"
	"testing"
)

func TestHostForSDK(t *testing.T) {
	lookup := func(_ context.Context, _, host string) ([]netip.Addr, error) {
		if host == "unknown" {
			return nil, errors.New("no such host")
		}
		return []netip.Addr{netip.MustParseAddr("fd00::1"), netip.MustParseAddr("::ffff:10.0.0.1")}, nil
	}
	for url, want := range map[string]string{
		"http://innkeeper:8080": "10.0.0.1", "https://innkeeper": "innkeeper.", "http://unknown": "unknown.",
		"http://innkeeper.svc": "innkeeper.svc", "http://localhost": "localhost", "http://[::1]": "::1",
		"https://[fd00:1:2:3:4:5:6:7]": "fd00:0001:0002:0003:0004:0005:0.6.0.7",
	} {
		host, _, tls := splitURL(url)
		if got := hostForSDK(t.Context(), host, tls, lookup); got != want {
			t.Errorf("%s: got %q, want %q", url, got, want)
		}
	}
}
