package secure

import (
	"crypto/tls"
	"net"
	"strings"
	"sync"
	"testing"
)

// Released versions use Go's default groups.
func TestKeyExchangeIsPostQuantumWithEveryVersion(t *testing.T) {
	keys := newSide(t, secretA).inUse.Load()
	for name, groups := range map[string]struct{ dialing, accepting []tls.CurveID }{
		"current":           {keyExchanges, keyExchanges},
		"released dialer":   {nil, keyExchanges},
		"released acceptor": {keyExchanges, nil},
	} {
		dialing, _ := keys.dial()
		dialing.CurvePreferences = groups.dialing
		accepting, _ := keys.accept(func() { t.Errorf("%s: refused", name) })
		choose := accepting.GetConfigForClient
		accepting.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			chosen, err := choose(hello)
			chosen.CurvePreferences = groups.accepting
			return chosen, err
		}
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

// acceptFrom lets a node accept a connection, on which peer acts as the other end. It returns the node's log from before its handshake
// could end, and from afterwards. A write to a pipe does not return until the peer reads it.
func acceptFrom(t *testing.T, peer func(net.Conn)) (during, after string) {
	t.Helper()
	node := newSide(t, secretA)
	a, b := net.Pipe()
	var handshake sync.WaitGroup
	handshake.Go(func() {
		if _, err := (&conn{Conn: b, keys: node.Keys}).Read(make([]byte, 1)); err == nil {
			t.Error("the handshake succeeded")
		}
	})
	peer(a)
	during = node.logged()
	a.Close()
	handshake.Wait()
	return during, node.logged()
}

// firstByteOnly reads one byte of the answer, and then fails.
type firstByteOnly struct{ net.Conn }

func (c firstByteOnly) Read([]byte) (int, error) {
	c.Conn.Read(make([]byte, 1))
	return 0, net.ErrClosed
}

func TestRefusalIsLoggedBeforeThePeerIsTold(t *testing.T) {
	cfg, _ := newSide(t, secretB).inUse.Load().dial()
	during, _ := acceptFrom(t, func(c net.Conn) { tls.Client(firstByteOnly{c}, cfg).HandshakeContext(t.Context()) })
	if !strings.Contains(during, "it has a different cluster secret") {
		t.Errorf("logged %q", during)
	}
}

func TestInterruptedHandshakeIsNotLoggedAsADifferentSecret(t *testing.T) {
	if _, after := acceptFrom(t, func(c net.Conn) { c.Write([]byte{recordHandshake, 3, 1}) }); after != "" {
		t.Errorf("logged %q", after)
	}
}

// The name of a key is visible on the network. This peer offers it, and does not verify the node, so the node sees its certificate.
func TestRightKeyNameWithAWrongKeyIsRefusedAndLogged(t *testing.T) {
	node := newSide(t, secretA)
	cfg := base()
	cfg.InsecureSkipVerify = true
	cfg.NextProtos = []string{node.inUse.Load().keys[0].name}
	cfg.Certificates = []tls.Certificate{newSide(t, secretB).inUse.Load().keys[0].cert}
	c, err := dialTCP(t.Context(), node.serve(t))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if ask(tls.Client(c, cfg)) == nil {
		t.Error("the node accepted a peer without the secret")
	}
	if logged := node.logged(); !strings.Contains(logged, "it has a different cluster secret") {
		t.Errorf("logged %q", logged)
	}
}
