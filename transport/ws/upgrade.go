package ws

import (
	"bufio"
	"bytes"
	"net"
	"net/http"

	"github.com/coder/websocket"
)

// Options selects what an opening handshake may negotiate.
type Options struct {
	Subprotocols []string // the first of these that the client offers is selected
	Compression  bool     // accept an offer of permessage-deflate
}

// Upgrade performs the opening handshake and binds s and out to the connection. On failure the client has received an HTTP error.
//
// The response may wait in the outbox, so that it shares a write with the first frame. Start and AwaitInput send it at the latest.
//
// The buffers of net/http are released, and the HTTP handler can return, so neither costs memory while the connection lives.
func (srv *Server) Upgrade(w http.ResponseWriter, r *http.Request, options Options, s *Socket, out *Outbox, h Handler) error {
	s.server, s.out, s.handler = srv, out, h
	hj := &hijacker{ResponseWriter: w, socket: s}
	if options.Compression {
		hj.extensions = negotiateDeflate(r.Header[extensionsHeader])
	}
	conn, err := websocket.Accept(hj, r, &websocket.AcceptOptions{
		Subprotocols:       options.Subprotocols,
		InsecureSkipVerify: true, // any origin may connect: credentials are explicit, never cookies
		CompressionMode:    websocket.CompressionDisabled,
	})
	if err != nil {
		return err
	}
	conn.CloseNow() // disarms the library's finalizer
	if err = out.begin(hj.response()); err != nil {
		s.conn().Close()
	}
	return err
}

// hijacker gives the hijacked connection to a Socket, and a placeholder to the library. It withholds the library's 101 response.
type hijacker struct {
	http.ResponseWriter
	socket     *Socket
	extensions string // the negotiated ones
}

func (h *hijacker) WriteHeader(status int) {
	if status != http.StatusSwitchingProtocols {
		h.ResponseWriter.WriteHeader(status)
	}
}

func (h *hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(h.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	in := &h.socket.reader.in
	if n := buffered.Reader.Buffered(); n > 0 {
		early, _ := buffered.Reader.Peek(n)
		in.buffered = bytes.Clone(early)
	}
	in.deflate = h.extensions != ""
	h.socket.bind(conn)
	return placeholder{}, bufio.NewReadWriter(bufio.NewReaderSize(nil, 16), bufio.NewWriterSize(nil, 16)), nil
}

// response returns the 101 response, with the headers that the library has set.
func (h *hijacker) response() []byte {
	if h.extensions != "" {
		h.Header().Set(extensionsHeader, h.extensions)
	}
	b := bytes.NewBuffer(make([]byte, 0, 256))
	b.WriteString("HTTP/1.1 101 Switching Protocols\r\n")
	h.Header().Write(b)
	b.WriteString("\r\n")
	return b.Bytes()
}

// placeholder is a connection that can only be closed.
type placeholder struct{ net.Conn }

func (placeholder) Close() error { return nil }

// begin queues the response to the opening handshake without flushing it. A sink without non-blocking writes receives it at once,
// because a flush would not guarantee that the response has left the queue.
func (o *Outbox) begin(response []byte) error {
	if o.rc == nil && o.tls == nil {
		_, err := o.sink.Write(response)
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.queue.push(response)
	o.opening = true
	return nil
}

// flushResponse writes the response to the opening handshake if it is still queued.
func (o *Outbox) flushResponse() {
	o.mu.Lock()
	opening := o.opening
	o.mu.Unlock()
	if opening {
		b := GetBatch()
		o.flush(b)
		b.Release()
	}
}
