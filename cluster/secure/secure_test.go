package secure

import (
	"bytes"
	"context"
	"encoding/hex"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	secretA = "a-secret-of-the-tests-that-is-long-enough"
	secretB = "another-secret-of-the-tests-that-is-long"
)

// side is one node.
type side struct {
	*Keys
	mu  sync.Mutex
	log bytes.Buffer
}

func (s *side) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(b)
}

func (s *side) logged() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.String()
}

func newSide(t testing.TB, secrets ...string) *side {
	t.Helper()
	s := &side{}
	var err error
	if s.Keys, err = New(slog.New(slog.NewTextHandler(s, nil)), secrets); err != nil {
		t.Fatal(err)
	}
	return s
}

func dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

// serve answers every connection with what it hears, until the test ends.
func (s *side) serve(t testing.TB) (addr string) {
	t.Helper()
	raw, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ln := s.Listen(raw, func(first byte) []byte { return []byte(string(first) + Required) })
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				defer c.Close()
				c.SetDeadline(time.Now().Add(10 * time.Second))
				io.Copy(c, c)
			})
		}
	})
	t.Cleanup(func() { ln.Close(); wg.Wait() })
	return raw.Addr().String()
}

func isSecured(c net.Conn) bool { return c.(*conn).with != nil }

// ask sends a word through a connection and wants it back.
func ask(c net.Conn) error {
	if _, err := io.WriteString(c, "Long live the lease"); err != nil {
		return err
	}
	_, err := io.ReadFull(c, make([]byte, 19))
	return err
}

// TestWhoMeets is the table of all steps in which a cluster is closed, and its secret changed.
func TestWhoMeets(t *testing.T) {
	for _, c := range []struct {
		name         string
		dials, takes []string
		secured      bool
		refused      [2]string // what the end that dials says, and the other one
	}{
		{name: "open"},
		{name: "closing, towards a node that is open", dials: []string{secretA, Plaintext}},
		{name: "closing, from a node that is open", takes: []string{Plaintext, secretA}},
		{name: "both closing", dials: []string{secretA, Plaintext}, takes: []string{secretA, Plaintext}, secured: true},
		{name: "closing, towards a closed node", dials: []string{secretA, Plaintext}, takes: []string{secretA}, secured: true},
		{name: "closing, from a closed node", dials: []string{secretA}, takes: []string{secretA, Plaintext}, secured: true},
		{name: "closed", dials: []string{secretA}, takes: []string{secretA}, secured: true},
		{name: "changing, towards the old secret", dials: []string{secretB, secretA}, takes: []string{secretA}, secured: true},
		{name: "changing, from the old secret", dials: []string{secretA}, takes: []string{secretB, secretA}, secured: true},
		{name: "changing, towards the new secret", dials: []string{secretB, secretA}, takes: []string{secretB}, secured: true},
		{name: "no secret", takes: []string{secretA}, refused: [2]string{Required, "it has no cluster secret"}},
		{name: "nobody else has one", dials: []string{secretA}, refused: [2]string{errOtherSecret.Error(), "this node has none"}},
		{name: "another secret", dials: []string{secretB}, takes: []string{secretA}, refused: [2]string{errOtherSecret.Error(), "it has a different cluster secret"}},
		{name: "another secret, closing", dials: []string{secretB, Plaintext}, takes: []string{secretA}, refused: [2]string{errOtherSecret.Error(), "it has a different cluster secret"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			dials, takes := newSide(t, c.dials...), newSide(t, c.takes...)
			addr := takes.serve(t)
			for range 3 {
				conn, err := dials.Dial(t.Context(), addr, dialTCP)
				if err == nil {
					defer conn.Close()
					err = ask(conn)
				}
				if c.refused[0] == "" {
					if err != nil || dials.Refused() != "" {
						t.Fatalf("refused: %v; %q", err, dials.Refused())
					}
					if secured := isSecured(conn); secured != c.secured {
						t.Errorf("secured: %v", secured)
					}
				} else if err == nil || !strings.Contains(err.Error(), c.refused[0]) || !strings.Contains(dials.Refused(), addr+" ("+c.refused[0]) {
					t.Errorf("got %v, %q; want %q", err, dials.Refused(), c.refused[0])
				}
			}
			for i, s := range []*side{dials, takes} {
				if said := s.logged(); strings.Count(said, c.refused[i]) != 1 && c.refused[i] != "" || c.refused[i] == "" && strings.Contains(said, "WARN") {
					t.Errorf("side %d logged\n%s\nwant %q once", i, said, c.refused[i])
				}
			}
		})
	}
}

// TestOldNodes end connections that begin with TLS, without a word.
func TestOldNodes(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	defer func() { ln.Close(); wg.Wait() }()
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			var first [1]byte
			if c.Read(first[:]); first[0] != recordHandshake {
				io.CopyN(c, io.MultiReader(bytes.NewReader(first[:]), c), 19)
			}
			c.Close()
		}
	})
	addr := ln.Addr().String()
	c, err := newSide(t, secretA, Plaintext).Dial(t.Context(), addr, dialTCP)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := ask(c); err != nil {
		t.Error(err)
	}
	closed := newSide(t, secretA)
	if _, err := closed.Dial(t.Context(), addr, dialTCP); err == nil || !strings.Contains(err.Error(), errNoSecret.Error()) {
		t.Errorf("got %v", err)
	}
	if said := closed.logged() + closed.Refused(); said != "" {
		t.Errorf("a node that stops looks alike at first, but this is said: %s", said)
	}
}

// TestThiefOfTheName knows what everybody can hear, which is not enough.
func TestThiefOfTheName(t *testing.T) {
	honest, thief := newSide(t, secretA), newSide(t, secretB)
	thief.inUse.Load().keys[0].name = honest.inUse.Load().keys[0].name
	for _, ends := range [][2]*side{{honest, thief}, {thief, honest}} {
		c, err := ends[0].Dial(t.Context(), ends[1].serve(t), dialTCP)
		if err == nil {
			err = ask(c)
			c.Close()
		}
		if err == nil {
			t.Error("a node without the secret is let in")
		}
	}
}

func TestSetEndsWhatItForbids(t *testing.T) {
	a, b := newSide(t, secretA, Plaintext), newSide(t, secretA)
	addr := a.serve(t)
	secured, err := b.Dial(t.Context(), addr, dialTCP)
	if err != nil {
		t.Fatal(err)
	}
	defer secured.Close()
	plain, err := newSide(t).Dial(t.Context(), addr, dialTCP)
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	for _, c := range []net.Conn{secured, plain} {
		if err := ask(c); err != nil {
			t.Fatal(err)
		}
	}
	if a.Mode() != Closing || b.Mode() != Closed {
		t.Errorf("%s, %s", a.Mode(), b.Mode())
	}
	if err := a.Set([]string{secretB, secretA}); err != nil {
		t.Fatal(err)
	}
	if ask(plain) == nil {
		t.Error("plain text goes on")
	}
	if err := ask(secured); err != nil {
		t.Errorf("the old secret is still in the list: %v", err)
	}
	if err := a.Set([]string{"short"}); err == nil || ask(secured) != nil {
		t.Errorf("a short secret: %v, and it changes something", err)
	}
	if a.Set([]string{secretB}); ask(secured) == nil {
		t.Error("the old secret goes on")
	}
}

// TestKeysLast: nodes of all versions derive the same keys from a secret.
func TestKeysLast(t *testing.T) {
	k, err := derive(secretA)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := k.name+" "+hex.EncodeToString(k.public), "innkeeper/1 2bd3e2e32e9c6f01 a6f3b1ee6f4d3c2629710818a342a78020b1df53a5c599301f94bafc90d018cd"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	packet, _ := hex.DecodeString("d702a7d463e3ef925a3bd16402a670217ffac84b7760d7d26ec426d3f5cafb201224")
	if plain, err := k.seal.Open(nil, nil, packet, nil); err != nil || string(plain) != "gossip" {
		t.Errorf("got %q, %v; it seals as %x", plain, err, k.seal.Seal(nil, nil, []byte("gossip"), nil))
	}
	if s := NewSecret(); len(s) < MinLength || s == NewSecret() {
		t.Errorf("a new secret is %q", s)
	}
}

func TestSecretsAreNoFlags(t *testing.T) {
	for range 2000 {
		if s := NewSecret(); s[0] == '-' {
			t.Fatalf("--cluster.secrets %s is refused", s)
		}
	}
}

func TestPackets(t *testing.T) {
	for _, c := range []struct {
		name         string
		sends, takes []string
		arrive       int
	}{
		{name: "open", arrive: 1},
		{name: "closing, to an open node", sends: []string{secretA, Plaintext}, arrive: 1},
		{name: "closing", sends: []string{secretA, Plaintext}, takes: []string{secretA, Plaintext}, arrive: 2},
		{name: "closing, to a closed node", sends: []string{secretA, Plaintext}, takes: []string{secretA}, arrive: 1},
		{name: "closed", sends: []string{secretA}, takes: []string{secretA}, arrive: 1},
		{name: "changing", sends: []string{secretB, secretA}, takes: []string{secretA}, arrive: 1},
		{name: "no secret", takes: []string{secretA}},
		{name: "another secret", sends: []string{secretB}, takes: []string{secretA}},
	} {
		t.Run(c.name, func(t *testing.T) {
			var pcs [2]net.PacketConn
			for i := range pcs {
				pc, err := net.ListenPacket("udp", "127.0.0.1:0")
				if err != nil {
					t.Fatal(err)
				}
				defer pc.Close()
				pcs[i] = pc
			}
			sends, takes := newSide(t, c.sends...), newSide(t, c.takes...)
			out, in := sends.ListenPacket(pcs[0]), takes.ListenPacket(pcs[1])
			if n, err := out.WriteTo([]byte("gossip"), pcs[1].LocalAddr()); n != 6 || err != nil {
				t.Fatal(n, err)
			}
			// Packets over loopback stay in order, so this one, which everybody understands, is the last.
			last := []byte("over")
			if takes.Mode() == Closed {
				k := takes.inUse.Load().keys[0]
				last = k.seal.Seal([]byte{sealed}, nil, last, nil)
			}
			pcs[0].WriteTo(last, pcs[1].LocalAddr())
			buf, arrived := make([]byte, 1500), 0
			for in.SetReadDeadline(time.Now().Add(10 * time.Second)); ; arrived++ {
				n, _, err := in.ReadFrom(buf)
				if err != nil {
					t.Fatal(err)
				}
				if string(buf[:n]) == "over" {
					break
				}
				if got := string(buf[:n]); got != "gossip" {
					t.Errorf("got %q", got)
				}
			}
			if arrived != c.arrive || takes.logged() != "" {
				t.Errorf("%d packets arrived, want %d; logged %s", arrived, c.arrive, takes.logged())
			}
		})
	}
}
