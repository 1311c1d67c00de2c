package nodetest

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/coder/websocket"
)

// Session is a client of any entry.
type Session struct {
	Publish  func(channel, text string) error // nil on a transport that only receives
	Send     func(message string) error
	Messages chan string // nil for an API; closed when the connection ends
	Hello    string      // the answer to the login
	Last     string      // the latest message
	// Close ends a WebSocket connection or a stream without a goodbye, as a killed process does. It is nil for other entries.
	Close func()
	// Goodbye ends a WebSocket connection with a close frame. It is nil for other entries.
	Goodbye func()
	// GoAway is Goodbye with the status 1001, which closed tabs and some proxies send.
	GoAway func()
	// CloseCode is the code in the WebSocket's close frame, or 0. It is set before the last message, which starts with EndPrefix.
	CloseCode int

	app *App
}

// EndPrefix starts the message that reports why a connection has ended.
const EndPrefix = "end: "

// ErrClosed is returned when a connection has ended.
var ErrClosed = errors.New("closed")

func matches(message, alternatives string) bool {
	return alternatives != "" && slices.ContainsFunc(strings.Split(alternatives, "|"), func(part string) bool { return strings.Contains(message, part) })
}

// Await reads up to the first message that contains the text success or failure, each of which may list alternatives separated by "|".
func (s *Session) Await(success, failure string) error {
	s.app.T.Helper()
	for timeout := time.After(Patience); ; {
		select {
		case m, open := <-s.Messages:
			if !open {
				return fmt.Errorf("%w after %.300s", ErrClosed, s.Last)
			}
			if s.Last = m; matches(m, failure) {
				return errors.New(m)
			} else if matches(m, success) {
				return nil
			}
		case <-timeout:
			s.app.Fatalf("no message matches %s; the last was %.300s", success, s.Last)
		}
	}
}

// Ask sends a formatted message, and then calls Await.
func (s *Session) Ask(success, failure, format string, args ...any) error {
	if err := s.Send(fmt.Sprintf(format, args...)); err != nil {
		return err
	}
	return s.Await(success, failure)
}

// Expect reads until each of the texts has appeared in a message, in any order.
func (s *Session) Expect(texts ...string) {
	s.app.T.Helper()
	for missing := slices.Clone(texts); len(missing) > 0; {
		s.app.Must(s.Await(strings.Join(missing, "|"), ""))
		missing = slices.DeleteFunc(missing, func(text string) bool { return matches(s.Last, text) })
	}
}

// Collect returns what arrives within a time. It returns ErrClosed if the connection ends.
func (s *Session) Collect(d time.Duration) (text string, err error) {
	for timeout := time.After(d); ; {
		select {
		case m, open := <-s.Messages:
			if !open {
				return text, fmt.Errorf("%w after %.300s", ErrClosed, s.Last)
			}
			text, s.Last = text+m+"\n", m
		case <-timeout:
			return text, nil
		}
	}
}

// Usable returns an error if a connection has ended, or if an API refuses a publish.
func (s *Session) Usable() error {
	if s.Messages == nil {
		return s.Publish("private:usable", "x")
	}
	_, err := s.Collect(time.Millisecond)
	return err
}

// receive starts a session whose messages come from next, until that fails.
func (a *App) receive(next func() ([]string, error)) *Session {
	s := &Session{Messages: make(chan string, 256), app: a}
	go func() {
		defer close(s.Messages)
		for err := error(nil); err == nil; {
			var messages []string
			if messages, err = next(); err != nil {
				s.CloseCode = max(0, int(websocket.CloseStatus(err)))
				messages = []string{EndPrefix + err.Error()}
			}
			for _, m := range messages {
				select {
				case s.Messages <- m:
				case <-a.Context.Done():
					return
				}
			}
		}
	}()
	return s
}

// Dial opens a WebSocket on the client listener, for a test that sends its own frames. It answers WebSocket pings, and
// Centrifugo's pings unless silent is set.
func (a *App) Dial(path string, silent bool, header ...string) (*Session, error) {
	handshake := http.Header{}
	for pair := range slices.Chunk(header, 2) {
		handshake.Set(pair[0], pair[1])
	}
	socket, _, err := websocket.Dial(a.Context, a.URL(path), &websocket.DialOptions{HTTPClient: a.HTTP, HTTPHeader: handshake})
	if err != nil {
		return nil, err
	}
	socket.SetReadLimit(-1)
	s := a.receive(func() ([]string, error) {
		_, b, err := socket.Read(a.Context)
		if err != nil {
			socket.CloseNow()
		}
		return slices.DeleteFunc(strings.Split(string(b), "\n"), func(m string) bool {
			return m == "{}" && !silent && socket.Write(a.Context, websocket.MessageText, []byte(m)) == nil
		}), err
	})
	s.Close = func() { socket.CloseNow() }
	s.Goodbye = func() { socket.Close(websocket.StatusNormalClosure, "") }
	s.GoAway = func() { socket.Close(websocket.StatusGoingAway, "") }
	s.Send = func(message string) error { return socket.Write(a.Context, websocket.MessageText, []byte(message)) }
	return s, nil
}

// Stream sends a request to the client listener, which must answer with status 200, and receives the lines of the response.
func (a *App) Stream(method, path, body string, header ...string) (*Session, error) {
	r, err := a.Do(method, a.URL(path), body, header...)
	if err != nil {
		return nil, err
	}
	response := r.Body
	if r.StatusCode != http.StatusOK {
		defer response.Close()
		text, _ := io.ReadAll(response)
		return nil, fmt.Errorf("status %d: %s", r.StatusCode, text)
	}
	lines := bufio.NewScanner(response)
	s := a.receive(func() ([]string, error) {
		if !lines.Scan() {
			response.Close()
			return nil, cmp.Or(lines.Err(), io.EOF)
		}
		if lines.Text() == "" {
			return nil, nil
		}
		return []string{lines.Text()}, nil
	})
	s.Close = func() { response.Close() }
	return s, nil
}
