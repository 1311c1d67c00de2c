package ws

import (
	"bufio"
	"bytes"
	"net"
	"net/http"

	"github.com/coder/websocket"
)

// Upgrade performs the opening handshake and binds s and out to the connection. It selects the first of subprotocols that the client
// offers. On failure the client has received an HTTP error.
//
// The buffers of net/http are released, and the HTTP handler can return, so neither costs memory while the connection lives.
func (srv *Server) Upgrade(w http.ResponseWriter, r *http.Request, subprotocols []string, s *Socket, out *Outbox, h Handler) error {
	s.server, s.out, s.handler = srv, out, h
	conn, err := websocket.Accept(&hijacker{ResponseWriter: w, socket: s}, r, &websocket.AcceptOptions{
		Subprotocols:       subprotocols,
		InsecureSkipVerify: true, // any origin may connect: credentials are explicit, never cookies
		CompressionMode:    websocket.CompressionDisabled,
	})
	if err != nil {
		if hijacked := s.reader.in.src != nil; hijacked {
			s.conn().Close()
		}
		return err
	}
	conn.CloseNow() // disarms the library's finalizer
	return nil
}

// hijacker gives the hijacked connection to a Socket, and a placeholder to the library.
type hijacker struct {
	http.ResponseWriter
	socket *Socket
}

func (h *hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(h.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	if n := buffered.Reader.Buffered(); n > 0 {
		early, _ := buffered.Reader.Peek(n)
		h.socket.reader.in.buffered = bytes.Clone(early)
	}
	h.socket.bind(conn)
	return placeholder{}, bufio.NewReadWriter(bufio.NewReaderSize(nil, 16), bufio.NewWriterSize(nil, 16)), nil
}

// placeholder is a connection that can only be closed.
type placeholder struct{ net.Conn }

func (placeholder) Close() error { return nil }
