package ws

import (
	"bufio"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

func (p *echoPeer) parked() bool {
	poller := &p.server.poller
	poller.mu.Lock()
	defer poller.mu.Unlock()
	return p.Socket.parked
}

func TestIdleSocketHasNoReadLoop(t *testing.T) {
	client, p := connectPeer(t)
	p.Start()
	replies := bufio.NewReader(client)
	for range busyWakeups + 3 { // in the end, the client counts as busy and only a ping parks it
		eventually(t, "the socket is parked", func() bool {
			p.Ping(new(Batch))
			return p.parked()
		})
		p.outbox.flush(new(Batch))
		client.Write(clientFrame(OpText, "hello"))
		op, payload, err := OpPing, []byte(nil), error(nil)
		for op == OpPing {
			op, payload, err = readServerFrame(replies)
		}
		if err != nil || string(payload) != "hello" {
			t.Fatalf("got %q, %v", payload, err)
		}
	}
	client.Close()
	<-p.ended
}

func TestLoggingInDoesNotKeepTheReadLoop(t *testing.T) {
	client, p := connectPeer(t)
	p.Start()
	replies := bufio.NewReader(client)
	for range busyWakeups {
		client.Write(clientFrame(OpText, "hello"))
		if _, _, err := readServerFrame(replies); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the socket is parked without a ping", p.parked)
	}
}

func TestStopWakesAParkedSocket(t *testing.T) {
	_, p := connectPeer(t)
	p.Start()
	if !p.parked() {
		t.Fatal("a socket without input is not parked")
	}
	p.Stop()
	<-p.ended
}

func TestPongsDoNotRestartTheReadLoop(t *testing.T) {
	client, p := connectPeer(t)
	p.Start()
	for range 3 {
		client.Write(append(clientFrame(OpPong, ""), clientFrame(OpPong, "x")...))
		eventually(t, "the pongs are read", p.Received)
	}
	if poller := &p.server.poller; p.idleSince != 0 || !poller.remove(&p.Socket) || poller.remove(&p.Socket) {
		t.Error("the socket did not stay parked, or was parked twice")
	}
}

// A backlog can be entirely in the kernel, where the outbox cannot see whether the client reads.
func TestAcknowledged(t *testing.T) {
	client, p := connectPeer(t)
	if _, unsent := p.Acknowledged(); unsent {
		t.Error("unsent bytes before anything was written")
	}
	b, chunk := new(Batch), make([]byte, maxWriteBytes)
	for full := false; !full; {
		n, err := b.raw.Write(p.outbox.rc, chunk)
		if err != nil {
			t.Fatal(err)
		}
		full = n < len(chunk)
	}
	var before uint32
	eventually(t, "the kernel has unsent bytes", func() (unsent bool) {
		before, unsent = p.Acknowledged()
		return unsent
	})
	go io.Copy(io.Discard, client)
	eventually(t, "the client has read everything", func() bool {
		now, unsent := p.Acknowledged()
		return now != before && !unsent
	})
}

// Messages arrive before, during and after parking, on descriptors that are constantly reused. A lost wake-up leaves one unanswered.
func TestNoWakeupIsLost(t *testing.T) {
	server, group := &Server{MaxMessageSize: 1 << 20}, &Group{Limit: 1 << 20}
	defer server.Close()
	session := func(l net.Listener, round int) error {
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			return err
		}
		defer client.Close()
		client.SetDeadline(time.Now().Add(time.Minute))
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		p := &echoPeer{ended: make(chan error, 1)}
		p.server, p.out, p.handler = server, &p.outbox, p
		p.outbox.Init(group, p, nil)
		p.bind(conn)
		p.Start()
		defer func() { p.Stop(); <-p.ended }()
		replies := bufio.NewReader(client)
		for i := range 2 * busyWakeups {
			burst := 1 + (round+i)%3
			for range burst {
				client.Write(clientFrame(OpText, strings.Repeat("x", 1+round%2*pollerBufferBytes)))
				p.Relax()
			}
			for range burst {
				if _, _, err := readServerFrame(replies); err != nil {
					return err
				}
			}
		}
		return nil
	}
	var clients sync.WaitGroup
	defer clients.Wait()
	for range 8 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		clients.Go(func() {
			defer l.Close()
			for round := range 50 {
				if err := session(l, round); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
}
