package ws

import (
	"bufio"
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// clientFrame returns a final frame as a client sends it.
func clientFrame(op Opcode, payload string) []byte {
	b := writeHeader(append(reserveHeader(nil), payload...), Text)
	head := append([]byte(nil), b[:len(b)-len(payload)]...)
	head[0], head[1] = finalBit|byte(op), head[1]|maskBit
	mask, masked := [4]byte{1, 2, 3, 4}, []byte(payload)
	unmask(masked, mask)
	return append(append(head, mask[:]...), masked...)
}

// readServerFrame reads one frame as a server sends it.
func readServerFrame(r *bufio.Reader) (Opcode, []byte, error) {
	var head [10]byte
	if _, err := io.ReadFull(r, head[:2]); err != nil {
		return 0, nil, err
	}
	n := uint64(head[1])
	switch n {
	case 126:
		io.ReadFull(r, head[2:4])
		n = uint64(binary.BigEndian.Uint16(head[2:]))
	case 127:
		io.ReadFull(r, head[2:])
		n = binary.BigEndian.Uint64(head[2:])
	}
	payload := make([]byte, n)
	_, err := io.ReadFull(r, payload)
	return Opcode(head[0] & opcodeBits), payload, err
}

// echoPeer is the server side of a connection. It echoes messages.
type echoPeer struct {
	Socket
	outbox Outbox
	ended  chan error
}

func (p *echoPeer) HandleMessage(m []byte) {
	b := GetBatch()
	b.Send(&p.outbox, b.Frame(append(b.Buffer(), m...), Text))
	b.Release()
}

func (p *echoPeer) HandleEnd(err error) {
	p.outbox.Drain()
	p.Close(false)
	p.ended <- err
}

func (p *echoPeer) Overflowed()  { p.Stop() }
func (p *echoPeer) WriteFailed() { p.Stop() }

// connectPeer returns both ends of a TCP connection. The server side is not started.
func connectPeer(t *testing.T) (net.Conn, *echoPeer) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	client.SetDeadline(time.Now().Add(time.Minute))
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	p := &echoPeer{ended: make(chan error, 1)}
	p.server, p.out, p.handler = &Server{MaxMessageSize: 1 << 20}, &p.outbox, p
	p.outbox.Init(&Group{Limit: 1 << 20}, p, nil)
	p.bind(conn)
	t.Cleanup(func() {
		client.Close()
		conn.Close()
		p.server.Close()
	})
	return client, p
}

// eventually polls for a state that has no event to wait for.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}
