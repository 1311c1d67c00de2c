package ws

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"unicode/utf8"

	"github.com/coder/websocket"
)

// These tests use coder/websocket as the reference implementation.

const referenceLimit = 300

// scriptedConn is a hijackable response whose connection reads from src and discards what is written.
type scriptedConn struct {
	net.Conn
	src io.Reader
}

func (c scriptedConn) Read(b []byte) (int, error) { return c.src.Read(b) }
func (scriptedConn) Write(b []byte) (int, error)  { return len(b), nil }
func (scriptedConn) Close() error                 { return nil }

type scriptedResponse struct {
	http.ResponseWriter
	conn scriptedConn
}

func (r scriptedResponse) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return r.conn, bufio.NewReadWriter(bufio.NewReader(r.conn), bufio.NewWriter(r.conn)), nil // as net/http does
}

func acceptWithLibrary(tb testing.TB, src io.Reader, opts *websocket.AcceptOptions) *websocket.Conn {
	r := &http.Request{Method: "GET", ProtoMajor: 1, ProtoMinor: 1, Header: http.Header{
		"Connection": {"Upgrade"}, "Upgrade": {"websocket"}, "Sec-Websocket-Version": {"13"}, "Sec-Websocket-Key": {"dGhlIHNhbXBsZSBub25jZQ=="},
	}}
	conn, err := websocket.Accept(scriptedResponse{httptest.NewRecorder(), scriptedConn{src: src}}, r, opts)
	if err != nil {
		tb.Fatal(err)
	}
	return conn
}

// libraryEvents lists the messages and pings in input, and ends with a close status or "failed".
func libraryEvents(t *testing.T, input []byte) (events []string) {
	// With io.EOF, the library takes a frame that ends after its header for an empty message.
	src := io.MultiReader(bytes.NewReader(input), iotest.ErrReader(net.ErrClosed))
	conn := acceptWithLibrary(t, src, &websocket.AcceptOptions{OnPingReceived: func(_ context.Context, payload []byte) bool {
		events = append(events, fmt.Sprintf("ping %x", payload))
		return false
	}})
	defer conn.CloseNow()
	conn.SetReadLimit(-1) // its limit applies to bytes that arrived; ours already applies to the announced length
	for {
		typ, message, err := conn.Read(context.Background())
		closed, isClose := errors.AsType[websocket.CloseError](err)
		switch {
		case isClose && closed.Code == websocket.StatusNoStatusRcvd:
			return append(events, "close 0 ")
		case isClose && utf8.ValidString(closed.Reason): // the library skips this check, which RFC 6455 requires
			return append(events, fmt.Sprintf("close %d %s", closed.Code, closed.Reason))
		case err != nil:
			return append(events, "failed")
		}
		events = append(events, fmt.Sprintf("message %d %x", typ, message))
	}
}

// ownEvents is libraryEvents for our reader. stricter means that it stopped at a frame that the library may accept.
func ownEvents(input []byte) (events []string, stricter bool) {
	r := NewReader(bytes.NewReader(input))
	for {
		op, message, err := r.ReadMessage(nil, referenceLimit, func(payload []byte) { events = append(events, fmt.Sprintf("ping %x", payload)) })
		closed, isClose := errors.AsType[*CloseError](err)
		switch {
		case isClose:
			return append(events, fmt.Sprintf("close %d %s", closed.Status, closed.Reason)), false
		case errors.Is(err, ErrTooLarge), err != nil && isControlWithExtendedLength(r.in.buffered):
			return events, true
		case err != nil:
			return append(events, "failed"), false
		}
		events = append(events, fmt.Sprintf("message %d %x", op, message))
	}
}

// isControlWithExtendedLength reports whether b begins with a control frame that uses a 16-bit or 64-bit length. RFC 6455 requires the
// shortest form, which rules those out, but the library checks only the value.
func isControlWithExtendedLength(b []byte) bool {
	return len(b) >= 2 && b[0]&0x08 != 0 && b[1]&0x7f > 125
}

func FuzzReaderMatchesLibrary(f *testing.F) {
	fragment := func(op Opcode, payload string) []byte {
		b := clientFrame(op, payload)
		b[0] &^= 0x80
		return b
	}
	for _, frames := range [][][]byte{
		{clientFrame(OpText, "one"), clientFrame(OpBinary, "\x00\xff"), clientFrame(OpClose, "\x03\xe8bye")},
		{fragment(OpText, "a"), clientFrame(OpPing, "p"), fragment(OpContinuation, ""), clientFrame(OpContinuation, "b"), clientFrame(OpClose, "")},
		{fragment(OpText, "a"), clientFrame(OpText, "b")},
		{fragment(OpText, "a"), clientFrame(OpClose, "\x0b\xb8")},
		{fragment(OpPing, "p")},
		{clientFrame(OpContinuation, "a")},
		{clientFrame(OpPong, "p"), clientFrame(OpClose, "\x03\xe8\xff")},
		{clientFrame(OpClose, "\x03\xed")},
		{clientFrame(3, "")},
		{[]byte("\x81\x01x")},
		{[]byte("\x82\xfe\x00\x80\x01\x02\x03\x04" + strings.Repeat("x", 128))},
		{[]byte("\x82\xff\x00\x00\x00\x00\x00\x00\x00\x02\x01\x02\x03\x04xy")},
	} {
		input := slices.Concat(frames...)
		f.Add(input)
		f.Add(input[:len(input)-1])
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		got, stricter := ownEvents(input)
		want := libraryEvents(t, input)
		if stricter {
			want = want[:min(len(got), len(want))]
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%x:\n   ours: %q\nlibrary: %q", input, got, want)
		}
	})
}

// repeated returns the same frame in each read.
type repeated []byte

func (r repeated) Read(b []byte) (int, error) { return copy(b, r), nil }

// BenchmarkReadAgainstLibrary reads messages of 100 bytes.
func BenchmarkReadAgainstLibrary(b *testing.B) {
	src := repeated(clientFrame(OpText, strings.Repeat("x", 100)))
	b.Run("own", func(b *testing.B) {
		b.ReportAllocs()
		r, buf := NewReader(src), make([]byte, 0, 128)
		for b.Loop() {
			if _, _, err := r.ReadMessage(buf, referenceLimit, nil); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("library", func(b *testing.B) {
		b.ReportAllocs()
		conn := acceptWithLibrary(b, src, nil)
		defer conn.CloseNow()
		var buf bytes.Buffer
		for b.Loop() {
			_, message, err := conn.Reader(context.Background())
			if err != nil {
				b.Fatal(err)
			}
			buf.Reset()
			buf.ReadFrom(message)
		}
	})
}

// silent blocks each read until stop is closed.
type silent struct {
	blocked *sync.WaitGroup
	stop    chan struct{}
}

func (s silent) Read([]byte) (int, error) {
	s.blocked.Done()
	<-s.stop
	return 0, io.EOF
}

// BenchmarkIdleLibraryConnection reports the heap and stack of a library connection that waits for a message, without a socket
// or any state of ours. Compare it with the whole idle connection that "scripts/bench memory" reports.
func BenchmarkIdleLibraryConnection(b *testing.B) {
	const connections = 2000
	inUse := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc + m.StackInuse)
	}
	for b.Loop() {
		var blocked, readers sync.WaitGroup
		blocked.Add(connections)
		stop, before := make(chan struct{}), inUse()
		for range connections {
			conn := acceptWithLibrary(b, silent{&blocked, stop}, nil)
			readers.Go(func() {
				conn.Read(context.Background())
				conn.CloseNow()
			})
		}
		blocked.Wait()
		b.ReportMetric((inUse()-before)/connections, "B/connection")
		close(stop)
		readers.Wait()
	}
}
