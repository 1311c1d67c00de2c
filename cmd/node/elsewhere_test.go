package node

import (
	"net/http"
	"testing"
)

// TestHandshakesForAnotherNode sends handshakes to a node that refuses clients.
func TestHandshakesForAnotherNode(t *testing.T) {
	t.Parallel()
	cfg := settings(t.TempDir())
	cfg.Node.TrustedProxies = []string{"127.0.0.1"}
	n := run(t, cfg).ready()
	handshake := func(header, value string) int {
		t.Helper()
		req, err := http.NewRequest(http.MethodGet, "http://"+n.ClientAddr()+"/?format=json&key="+rootKey, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header = http.Header{
			"Connection": {"Upgrade"}, "Upgrade": {"websocket"},
			"Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {"AAAAAAAAAAAAAAAAAAAAAA=="},
		}
		if header != "" {
			req.Header.Set(header, value)
		}
		res, err := http.DefaultTransport.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		return res.StatusCode
	}
	if got := handshake("Upgrade", ""); got != http.StatusUpgradeRequired {
		t.Errorf("a handshake that a proxy broke gets %d", got)
	}
	for _, refuses := range []bool{false, true} {
		proxied := http.StatusSwitchingProtocols
		if refuses {
			n.boot.Load().plane.Gateway.Refuse()
			proxied = http.StatusServiceUnavailable
		}
		for _, c := range []struct {
			header, value string
			want          int
		}{
			{"", "", http.StatusSwitchingProtocols}, // SDKs read in the WebSocket that they are to try their fallback hosts
			{"X-Forwarded-For", "203.0.113.5", proxied},
			{"Forwarded", "for=203.0.113.5", proxied},
		} {
			if got := handshake(c.header, c.value); got != c.want {
				t.Errorf("refuses %v, %s: status %d, want %d", refuses, c.header, got, c.want)
			}
		}
	}
}
