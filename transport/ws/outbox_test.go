package ws

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"slices"
	"syscall"
	"testing"

	"pgregory.net/rapid"
)

// However the writes are split, the bytes come out complete and in order, and the byte count returns to zero.
func TestQueueKeepsOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q frameQueue
		var b Batch
		var want, got []byte
		write := func() {
			for buf := q.pop(&b); buf != nil; buf = q.pop(&b) {
				n := rapid.IntRange(1, len(buf)).Draw(t, "written")
				got = append(got, buf[:n]...)
				if q.bytes -= n; n < len(buf) {
					q.unpop(&b, buf[n:])
					clear(b.scratch[:cap(b.scratch)]) // the batch goes on to other connections
				}
			}
		}
		for i, size := range rapid.SliceOfN(rapid.IntRange(1, 100_000), 1, 40).Draw(t, "sizes") {
			frame := bytes.Repeat([]byte{byte(i + 1)}, size)
			want = append(want, frame...)
			q.push(frame)
			if rapid.Bool().Draw(t, "write") {
				write()
			}
		}
		write()
		if !bytes.Equal(got, want) || q.bytes != 0 || len(q.frames) != 0 {
			t.Fatalf("%d of %d bytes, %d counted, %d frames left", len(got), len(want), q.bytes, len(q.frames))
		}
	})
}

func TestOutboxLimit(t *testing.T) {
	group := &Group{Limit: 10}
	for name, steps := range map[string][]struct {
		size int
		want Outcome
	}{
		"small frames":    {{0, handled}, {5, flushSoon}, {5, handled}, {1, overflow}},
		"one large frame": {{161, overflow}, {160, flushSoon}, {1, overflow}},
	} {
		o := Outbox{group: group}
		for i, step := range steps {
			if got := o.Append(make([]byte, step.size)); got != step.want {
				t.Errorf("%s, frame %d: outcome %d, want %d", name, i, got, step.want)
			}
		}
	}
	o := Outbox{group: group}
	if _, accepted := o.Offer([]byte("123")); !accepted {
		t.Error("an empty outbox declined an offer")
	}
	if _, accepted := o.Offer([]byte("4")); accepted {
		t.Error("an offer was accepted above a quarter of the limit")
	}
}

func TestSealIgnoresTheLimitAndEndsTheQueue(t *testing.T) {
	o := Outbox{group: &Group{Limit: 10}, writing: true}
	o.Append([]byte("dropped"))
	o.Seal([]byte("the last frame, above the limit"), true)
	o.Append([]byte("1"))
	if got := o.queue.pop(new(Batch)); string(got) != "the last frame, above the limit" {
		t.Errorf("got %q", got)
	}
}

func TestFrame(t *testing.T) {
	var b Batch
	for _, n := range []int{1, 125, 126, 65535, 65536, 100_000} {
		payload := bytes.Repeat([]byte{7}, n)
		for framing, want := range map[Framing]Opcode{Text: OpText, Binary: OpBinary} {
			frame := b.Frame(append(b.Buffer(), payload...), framing)
			op, got, err := readServerFrame(bufio.NewReader(bytes.NewReader(frame)))
			if err != nil || op != want || frame[0]&finalBit == 0 || !bytes.Equal(got, payload) {
				t.Errorf("%d bytes: first byte %x, %d bytes, %v", n, frame[0], len(got), err)
			}
		}
		if got := b.Frame(append(b.Buffer(), payload...), Unframed); !bytes.Equal(got, payload) {
			t.Errorf("%d bytes unframed: got %d", n, len(got))
		}
	}
	if got := b.Frame(b.Buffer(), Text); got != nil {
		t.Errorf("an empty message became %x", got)
	}
}

// steppedSocket blocks each write until the test closes the channel that it receives from writes.
type steppedSocket struct {
	rc     syscall.RawConn
	writes chan chan struct{}
}

func (s *steppedSocket) Write(func(fd uintptr) bool) error { return nil }
func (s *steppedSocket) Read(func(fd uintptr) bool) error  { return nil }
func (s *steppedSocket) Control(fn func(fd uintptr)) error {
	proceed := make(chan struct{})
	s.writes <- proceed
	<-proceed
	return s.rc.Control(fn)
}

// If the outbox is sealed during another goroutine's write, Drain must also wait for the last frame. Otherwise the socket would be
// closed before the client learns why.
func TestDrainWaitsForTheLastFrame(t *testing.T) {
	r, w := socketPair(t)
	socket := &steppedSocket{w, make(chan chan struct{})}
	o := &Outbox{group: &Group{Limit: 1000}, rc: socket}
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		o.Send([]byte("delivery,"))
	}()
	proceed := <-socket.writes
	o.Seal([]byte("goodbye"), false)
	idle := o.whenIdle()
	close(proceed)
	proceed = <-socket.writes
	select {
	case <-idle:
		t.Error("idle while the last frame is being written")
	default:
	}
	close(proceed)
	<-idle
	<-sent
	b := make([]byte, len("delivery,goodbye"))
	if n, _ := io.ReadFull(r, b); string(b[:n]) != "delivery,goodbye" {
		t.Errorf("sent %q", b[:n])
	}
}

// socketPair returns the two ends of a TCP connection.
func socketPair(t *testing.T) (reader net.Conn, writer syscall.RawConn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if reader, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { reader.Close() })
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { accepted.Close() })
	if writer, err = accepted.(*net.TCPConn).SyscallConn(); err != nil {
		t.Fatal(err)
	}
	return reader, writer
}

func TestFlushSomeWritesTheOldestOutboxesFirst(t *testing.T) {
	var b Batch
	outboxes := make([]*Outbox, 3)
	for i := range outboxes {
		_, rc := socketPair(t)
		outboxes[i] = &Outbox{group: &Group{Limit: 1000}, rc: rc}
	}
	sendToAll := func() {
		for _, o := range outboxes {
			b.Send(o, []byte("x"))
		}
	}
	flush := func(n int, wantMore bool, wantPending ...int) {
		t.Helper()
		more := b.FlushSome(n)
		var pending []int
		for _, o := range outboxes {
			pending = append(pending, o.Pending())
		}
		if more != wantMore || !slices.Equal(pending, wantPending) {
			t.Fatalf("more: %v, pending: %v; want %v, %v", more, pending, wantMore, wantPending)
		}
	}
	sendToAll()
	flush(1, true, 0, 1, 1)
	sendToAll()
	flush(2, true, 1, 0, 0)
	flush(2, false, 0, 0, 0)
	sendToAll()
	flush(3, false, 0, 0, 0)
}
