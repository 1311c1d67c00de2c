package forwarded

import (
	"io"
	"net"
	"testing"
)

// TestReadAhead: a connection can be read from its socket only when nothing is left of what came with the PROXY header.
func TestReadAhead(t *testing.T) {
	below, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer below.Close()
	client, err := net.Dial("tcp", below.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	io.WriteString(client, "PROXY TCP4 203.0.113.5 10.0.0.7 1234 443\r\nabcdef")
	accepted, err := trust(t, "127.0.0.1").Listener(below).Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	c := accepted.(*conn)
	buf := make([]byte, 4)
	for _, want := range []struct {
		text   string
		direct bool
	}{{"abcd", false}, {"ef", true}} {
		n, err := c.Read(buf)
		if err != nil || string(buf[:n]) != want.text || c.Direct() != want.direct {
			t.Errorf("read %q, error %v, direct %v, want %+v", buf[:n], err, c.Direct(), want)
		}
	}
	if above := (&conn{Conn: c, below: c, client: c.RemoteAddr()}); !above.Direct() {
		t.Error("with a client from a header it cannot be read from its socket")
	}
	if got := c.RemoteAddr().String(); got != "203.0.113.5:1234" {
		t.Errorf("remote address %s", got)
	}
}
