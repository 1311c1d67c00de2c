package gatewaytest

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/gateway"
)

// TestShed: a node that is short of memory lets go of the clients for which most waits, and of no others.
func TestShed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, false, func(*gateway.Config) {})
		defer w.close()
		attach := func() (net.Conn, *bufio.Reader) {
			raw, err := w.dial(t.Context(), "tcp", w.addr)
			if err != nil {
				t.Fatal(err)
			}
			br := upgrade(t, raw, testKey)
			writeMasked(t, raw, wire.AppendAttach(nil, wire.JSON, &wire.Attach{Channel: "room"}))
			if b := readFrame(t, br); !bytes.Contains(b, []byte(`"action":11`)) {
				t.Fatalf("got %q", b)
			}
			return raw, br
		}
		slow, late := attach()
		defer slow.Close()
		quick, br := attach()
		defer quick.Close()
		text := []byte(strings.Repeat("x", 10_000))
		for i := range 20 {
			d := &frame.Delivery{App: "demo", Name: "room", Serial: fmt.Sprintf("%06d", i), Messages: []frame.Message{{Kind: frame.StringData, Data: text}}}
			w.g.FromOwner("n1", w.partition("demo", "room"), 1, d)
			readFrame(t, br)
		}
		synctest.Wait()
		if n := w.g.Shed(1 << 20); n != 0 {
			t.Errorf("%d clients disconnected, for none of which a megabyte waits", n)
		}
		if n := w.g.Shed(100_000); n != 1 {
			t.Errorf("%d clients disconnected, want the slow one", n)
		}
		if last, _ := io.ReadAll(late); !bytes.Contains(last, []byte("more than 100000 bytes were queued")) {
			t.Errorf("the slow client read %d bytes, of which the last are %q", len(last), last[max(0, len(last)-200):])
		}
		if n := w.g.Shed(0); n != 0 {
			t.Errorf("%d clients disconnected for whom nothing waits", n)
		}
	})
}
