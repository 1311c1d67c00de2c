package secure

import (
	"crypto/tls"
	"net"
	"sync"
	"testing"
)

// Released versions offer Go's default groups.
func TestKeyExchangeIsPostQuantumWithEveryVersion(t *testing.T) {
	keys := newSide(t, secretA).inUse.Load()
	for name, groups := range map[string][]tls.CurveID{"current": keyExchanges, "released": nil} {
		dialing, _ := keys.dial()
		accepting, _ := keys.accept()
		dialing.CurvePreferences = groups
		a, b := net.Pipe()
		client, server := tls.Client(a, dialing), tls.Server(b, accepting)
		var handshakes sync.WaitGroup
		for _, end := range []*tls.Conn{client, server} {
			handshakes.Go(func() {
				defer end.NetConn().Close()
				if err := end.HandshakeContext(t.Context()); err != nil {
					t.Errorf("%s: %v", name, err)
				}
			})
		}
		handshakes.Wait()
		if got := client.ConnectionState().CurveID; got != tls.X25519MLKEM768 {
			t.Errorf("%s: the key exchange is %v, want %v", name, got, tls.X25519MLKEM768)
		}
	}
}
