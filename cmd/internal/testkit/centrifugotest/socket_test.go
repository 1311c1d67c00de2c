package centrifugotest

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/centrifugal/protocol"
	"github.com/coder/websocket"

	"innkeeper/cmd/internal/testkit/process"
)

// link carries the messages of one connection. An error of receive describes how the connection ended.
type link interface {
	send(data []byte)
	receive() ([]byte, error)
	close()
}

type webSocketLink struct {
	conn *websocket.Conn
	kind websocket.MessageType
}

func (l webSocketLink) send(data []byte) {
	l.conn.Write(context.Background(), l.kind, data) // The next receive reports a failure.
}

func (l webSocketLink) receive() ([]byte, error) {
	_, data, err := l.conn.Read(context.Background())
	if closure, ok := errors.AsType[websocket.CloseError](err); ok {
		return nil, fmt.Errorf("closed %d %s", int(closure.Code), closure.Reason)
	} else if err != nil {
		return nil, fmt.Errorf("failed: %w", err)
	}
	return data, nil
}

func (l webSocketLink) close() { l.conn.CloseNow() }

// streamLink is a connection over SSE or HTTP streaming. Its first message opens the stream, and later ones go to /emulation.
type streamLink struct {
	ctx               context.Context
	cancel            context.CancelFunc
	url, emulationURL string
	header            http.Header

	lines   *bufio.Reader // nil until the stream is open
	err     error
	connect struct{ Node, Session string }
}

func (l *streamLink) send(data []byte) {
	if l.lines != nil {
		request(http.MethodPost, l.emulationURL, string(must(json.Marshal(map[string]string{"node": l.connect.Node, "session": l.connect.Session, "data": string(data)}))))
		return
	}
	r := must(http.NewRequestWithContext(l.ctx, http.MethodPost, l.url, bytes.NewReader(data)))
	r.Header = l.header
	switch response, err := process.Web.Transport.RoundTrip(r); {
	case err != nil:
		l.err = fmt.Errorf("failed: %w", err)
	case response.StatusCode != http.StatusOK:
		l.err = fmt.Errorf("closed with status %d", response.StatusCode)
	default:
		l.lines = bufio.NewReader(response.Body) // Canceling the context closes the body.
	}
}

func (l *streamLink) receive() ([]byte, error) {
	if l.err != nil {
		return nil, l.err
	}
	line, err := l.lines.ReadBytes('\n')
	if err == io.EOF {
		return nil, errors.New("closed by the server")
	} else if err != nil {
		return nil, fmt.Errorf("failed: %w", err)
	}
	line = bytes.TrimSpace(bytes.TrimPrefix(line, []byte("data: ")))
	json.Unmarshal(line, &struct{ Connect any }{&l.connect})
	return line, nil
}

func (l *streamLink) close() { l.cancel() }

// socket is a client that sends and receives the JSON form of the protocol, whichever transport and encoding it uses. One goroutine owns it.
type socket struct {
	link           link
	protobuf       bool
	unidirectional bool
	lastID         int
	buffered       []string
	pushes         []string // received while waiting for something else
	closed         string   // such as "closed 3503 force disconnect"
}

// dial opens a WebSocket connection in JSON.
func dial(t *testing.T, base string) *socket {
	t.Helper()
	return dialTransport(t, "websocket", base, base, nil)
}

// dialTransport opens a connection. transport is the last element of its path, or "protobuf". HTTP transports send their commands to emulation.
func dialTransport(t *testing.T, transport, base, emulation string, header http.Header) *socket {
	t.Helper()
	s := &socket{protobuf: transport == "protobuf", unidirectional: strings.HasPrefix(transport, "uni_")}
	options, kind := &websocket.DialOptions{HTTPHeader: header}, websocket.MessageText
	if s.protobuf {
		transport, options.Subprotocols, kind = "websocket", []string{"centrifuge-protobuf"}, websocket.MessageBinary
	}
	url := "http://" + base + "/connection/" + transport
	if strings.HasSuffix(transport, "websocket") {
		conn, _, err := websocket.Dial(t.Context(), url, options)
		if err != nil {
			t.Fatal(err)
		}
		s.link = webSocketLink{conn, kind}
	} else {
		ctx, cancel := context.WithCancel(t.Context())
		s.link = &streamLink{ctx: ctx, cancel: cancel, url: url, emulationURL: "http://" + emulation + "/emulation", header: header}
	}
	t.Cleanup(s.link.close)
	return s
}

func (s *socket) write(commandJSON string) {
	data := []byte(commandJSON)
	if s.protobuf {
		var command protocol.Command
		if err := json.Unmarshal(data, &command); err != nil {
			panic(err)
		}
		data = must(protocol.NewProtobufCommandEncoder().Encode(&command))
	}
	s.link.send(data)
}

// next returns the next reply or push, or "" when the connection has ended.
func (s *socket) next() string {
	defer time.AfterFunc(*pushTimeout, s.link.close).Stop()
	for len(s.buffered) == 0 && s.closed == "" {
		data, err := s.link.receive()
		if err != nil {
			s.closed = err.Error()
		}
		for _, message := range s.decode(data) {
			if message != "{}" {
				s.buffered = append(s.buffered, message)
			} else if !s.unidirectional {
				s.write(message) // a pong
			}
		}
	}
	if len(s.buffered) == 0 {
		return ""
	}
	message := s.buffered[0]
	s.buffered = s.buffered[1:]
	return message
}

func (s *socket) decode(data []byte) (messages []string) {
	if !s.protobuf {
		for line := range bytes.Lines(data) {
			messages = append(messages, string(bytes.TrimSpace(line)))
		}
		return messages
	}
	for decoder := protocol.NewProtobufReplyDecoder(data); len(data) > 0; {
		reply, err := decoder.Decode()
		if reply != nil {
			messages = append(messages, string(must(protocol.NewJSONReplyEncoder().Encode(reply))))
		}
		if err != nil {
			break
		}
	}
	return messages
}

// call sends the fields of a command, and returns the reply or how the connection ended. A unidirectional client can only connect.
func (s *socket) call(fields string) string {
	if s.unidirectional {
		s.write(strings.TrimPrefix(fields, `"connect":`))
		message := s.next()
		return cmp.Or(message, s.closed)
	}
	s.lastID++
	s.write(fmt.Sprintf(`{"id":%d,%s}`, s.lastID, fields))
	for {
		message := s.next()
		var reply struct{ ID int }
		if json.Unmarshal([]byte(message), &reply); message == "" {
			return s.closed
		} else if reply.ID == s.lastID {
			return message
		}
		s.pushes = append(s.pushes, message)
	}
}

// awaitPush reads until a push contains text, and reports whether one did before the connection ended. The pushes stay in s.pushes.
func (s *socket) awaitPush(text string) bool {
	for i := 0; ; i++ {
		if i == len(s.pushes) {
			message := s.next()
			if message == "" {
				return false
			}
			s.pushes = append(s.pushes, message)
		}
		if strings.Contains(s.pushes[i], text) {
			return true
		}
	}
}

// awaitClose returns how the connection ended.
func (s *socket) awaitClose() string {
	s.awaitPush("\x00")
	return s.closed
}
