package ws

import (
	"bufio"
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

// divertible is the server's socket, as package certs provides it.
type divertible struct {
	net.Conn
	rw io.ReadWriter
}

func (d *divertible) Read(p []byte) (int, error)  { return d.rw.Read(p) }
func (d *divertible) Write(p []byte) (int, error) { return d.rw.Write(p) }
func (d *divertible) Divert(rw io.ReadWriter)     { d.rw = rw }
func (d *divertible) NetConn() net.Conn           { return d.Conn }

// recordTap is the client's socket. While hold is set, it collects records instead of sending them.
type recordTap struct {
	net.Conn
	hold bool
	held []byte
}

func (c *recordTap) Write(p []byte) (int, error) {
	if c.hold {
		c.held = append(c.held, p...)
		return len(p), nil
	}
	return c.Conn.Write(p)
}

type tlsClient struct {
	*tls.Conn
	socket  *recordTap
	replies *bufio.Reader
}

// records encrypts each argument separately, and returns the records without sending them.
func (c tlsClient) records(plaintexts ...[]byte) []byte {
	c.socket.hold, c.socket.held = true, nil
	for _, p := range plaintexts {
		c.Write(p)
	}
	c.socket.hold = false
	return c.socket.held
}

func (c tlsClient) expect(t *testing.T, want string) {
	t.Helper()
	op, got, err := OpPing, []byte(nil), error(nil)
	for op == OpPing {
		op, got, err = readServerFrame(c.replies)
	}
	if err != nil || string(got) != want {
		t.Fatalf("got %.50q, %v; want %.50q", got, err, want)
	}
}

// overTLS runs a test with both ends of a connection, for each version of TLS. The server side is not started.
func overTLS(t *testing.T, test func(*testing.T, tlsClient, *echoPeer)) {
	key, template := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), new(x509.Certificate)
	leaf, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	pairs := []tls.Certificate{{Certificate: [][]byte{leaf}, PrivateKey: key}}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		t.Run(tls.VersionName(version), func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			socket, err := net.Dial("tcp", l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer socket.Close()
			socket.SetDeadline(time.Now().Add(time.Minute))
			accepted, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			conn := tls.Server(&divertible{accepted, accepted}, &tls.Config{Certificates: pairs, MaxVersion: version})
			defer conn.Close()
			client := tlsClient{socket: &recordTap{Conn: socket}}
			client.Conn = tls.Client(client.socket, &tls.Config{InsecureSkipVerify: true, DynamicRecordSizingDisabled: true})
			client.replies = bufio.NewReader(client)
			done := make(chan error, 1)
			go func() { done <- client.Handshake() }()
			if err := conn.Handshake(); err != nil || <-done != nil {
				t.Fatal("the handshake failed:", err)
			}
			p := &echoPeer{ended: make(chan error, 1)}
			p.server, p.out, p.handler = &Server{MaxMessageSize: 1 << 20}, &p.outbox, p
			defer p.server.Close()
			p.outbox.Init(&Group{Limit: 1 << 20}, p, nil)
			p.bind(conn)
			test(t, client, p)
			p.Stop()
			<-p.ended
		})
	}
}

func (p *echoPeer) awaitParked(t *testing.T) {
	t.Helper()
	eventually(t, "the socket is parked", func() bool {
		p.Relax()
		return p.parked()
	})
}

// tlsBufferBytes adds up the capacity of all byte buffers in the tls.Conn of a parked socket.
func (p *echoPeer) tlsBufferBytes() (n int) {
	p.server.poller.mu.Lock()
	defer p.server.poller.mu.Unlock()
	for _, field := range reflect.ValueOf(p.conn()).Elem().Fields() {
		switch field.Type() {
		case reflect.TypeFor[bytes.Buffer]():
			n += field.FieldByName("buf").Cap()
		case reflect.TypeFor[bytes.Reader]():
			n += field.FieldByName("s").Cap()
		}
	}
	return n
}

func TestTLSBuffersAreReviewed(t *testing.T) {
	script, err := os.ReadFile("../../scripts/toolchain")
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(script, []byte("GOTOOLCHAIN="+reviewedGo+".")) {
		t.Errorf("releases are not built with %s, so idle TLS connections would keep their buffers; follow the instructions at reviewedGo", reviewedGo)
	}
	if tlsBufferOffsets == nil && strings.HasPrefix(runtime.Version(), reviewedGo+".") {
		t.Errorf("idle TLS connections keep their buffers with %s; follow the instructions at reviewedGo", runtime.Version())
	}
	type changed struct{ Buf []byte }
	if findBuffers("go1.260.1", reflect.TypeFor[tls.Conn](), "hand") != nil || findBuffers(reviewedGo+".0", reflect.TypeFor[changed](), "Buf") != nil {
		t.Error("another release or another field type was accepted")
	}
}

func TestIdleTLSSocketHasNoReadLoopAndNoBuffers(t *testing.T) {
	overTLS(t, func(t *testing.T, client tlsClient, p *echoPeer) {
		p.Start()
		for _, size := range []int{1, 100_000, pollerBufferBytes - 8, pollerBufferBytes, 5, 50_000, 5} {
			p.awaitParked(t)
			if n := p.tlsBufferBytes(); n > 0 && tlsBufferOffsets != nil {
				t.Errorf("the connection keeps %d bytes of buffers", n)
			}
			message := strings.Repeat("x", size)
			client.Write(clientFrame(OpText, message))
			client.expect(t, message)
		}
	})
}

func TestPongsOverTLSDoNotRestartTheReadLoop(t *testing.T) {
	overTLS(t, func(t *testing.T, client tlsClient, p *echoPeer) {
		p.Start()
		for range 3 {
			client.Write(clientFrame(OpPong, "x"))
			eventually(t, "the pong is read", p.Received)
		}
		if !p.parked() || p.idleSince != 0 || p.tlsBufferBytes() > 0 && tlsBufferOffsets != nil {
			t.Error("the socket did not stay parked and without buffers")
		}
	})
}

// epoll knows nothing about records that TLS has already taken from the socket.
func TestRecordsThatTLSHasReadAheadAreHandled(t *testing.T) {
	overTLS(t, func(t *testing.T, client tlsClient, p *echoPeer) {
		client.socket.Write(client.records([]byte("!"), clientFrame(OpText, "before the start")))
		if _, err := p.conn().Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		p.Start()
		client.expect(t, "before the start")
		for _, pongs := range []int{1, 1000} {
			p.awaitParked(t)
			frames := append(slices.Repeat([][]byte{clientFrame(OpPong, "")}, pongs), clientFrame(OpText, "behind pongs"))
			client.socket.Write(client.records(frames...))
			client.expect(t, "behind pongs")
		}
	})
}

func TestPartOfARecordSurvivesParking(t *testing.T) {
	overTLS(t, func(t *testing.T, client tlsClient, p *echoPeer) {
		p.Start()
		for _, at := range []int{1, 5, 20} {
			p.awaitParked(t)
			record := client.records(clientFrame(OpText, "split"))
			client.socket.Write(record[:at])
			eventually(t, "the first part is buffered", func() bool { return p.tlsBufferBytes() > 0 })
			client.socket.Write(record[at:])
			client.expect(t, "split")
		}
	})
}

func TestParkedTLSSocketNoticesItsEnd(t *testing.T) {
	for name, end := range map[string]func(tlsClient){
		"close_notify": func(c tlsClient) { c.CloseWrite() },
		"EOF":          func(c tlsClient) { c.socket.Close() },
		"damaged record": func(c tlsClient) {
			record := c.records(clientFrame(OpText, "x"))
			record[len(record)-1] ^= 1
			c.socket.Write(record)
		},
	} {
		t.Run(name, func(t *testing.T) {
			overTLS(t, func(t *testing.T, client tlsClient, p *echoPeer) {
				p.Start()
				end(client)
				eventually(t, "reading has ended", func() bool { return len(p.ended) > 0 })
				p.server.poller.mu.Lock()
				defer p.server.poller.mu.Unlock()
				if slices.Contains(p.server.poller.sockets, &p.Socket) {
					t.Error("the poller keeps a closed socket")
				}
			})
		})
	}
}
