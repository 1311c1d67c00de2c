package eventstream

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"time"

	"innkeeper/transport/auth"
	"innkeeper/transport/channelname"
	"innkeeper/transport/cors"
	"innkeeper/transport/errcode"
	"innkeeper/transport/standing"
)

// Config is what a Handler is made of.
type Config struct {
	// Connect serves a WebSocket client of the gateway. It may return before the client is greeted.
	Connect http.HandlerFunc
	// Authorize says who sends a request, if allowed says nothing against it. HEAD needs no more.
	Authorize func(r *http.Request, allowed func(auth.Identity) *errcode.Error) (auth.Identity, *errcode.Error)
	// Watch says when this node is cut off from the cluster, so that no stream can begin; nil: never.
	Watch *standing.Watch
	// Refuse answers a request with an error.
	Refuse func(w http.ResponseWriter, r *http.Request, err *errcode.Error)
}

// Handler serves /sse and /event-stream.
type Handler struct {
	cfg       Config
	ackWithin time.Duration
}

// New makes a Handler.
func New(cfg Config) *Handler { return &Handler{cfg: cfg, ackWithin: ackWithin} }

// Serves says whether a path is the Handler's.
func Serves(path string) bool { return path == "/sse" || path == "/event-stream" }

// ServeHTTP serves one client until it or the gateway ends the stream.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if cors.Serve(w, r) {
		return
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD, OPTIONS")
		h.cfg.Refuse(w, r, errcode.Errorf(errcode.MethodNotAllowed, "%s cannot be used with %s; use GET", r.Method, r.URL.Path))
		return
	}
	q, query, err := parseRequest(r)
	if err == nil && r.Method == http.MethodHead {
		_, err = h.cfg.Authorize(r, q.allowed)
	}
	switch {
	case err != nil:
		h.cfg.Refuse(w, r, err)
	case r.Method == http.MethodHead:
		q.head(w.Header())
		w.WriteHeader(http.StatusOK)
	default:
		h.stream(w, r, q, query)
	}
}

// allowed says whether a client may subscribe to the channels.
func (q *request) allowed(id auth.Identity) *errcode.Error {
	for i := range q.channels {
		name, err := channelname.Parse(q.channels[i].attach.Channel)
		if err != nil {
			return err
		}
		if !id.Capability.Allows(name.Resource(), auth.Subscribe) {
			return auth.Denied(auth.Subscribe, name.Resource())
		}
	}
	return nil
}

func (h *Handler) stream(w http.ResponseWriter, r *http.Request, q *request, query url.Values) {
	s := newStream(q, w)
	s.refuse = func(err *errcode.Error) { h.cfg.Refuse(w, r, err) }
	s.socket = newSocket(s, r.RemoteAddr, acknowledged(r.Context()), h.ackWithin)
	up := &upgrade{socket: s.socket, header: http.Header{}}
	closed := h.cfg.Watch.Refusal()
	if closed == nil {
		h.cfg.Connect(up, handshake(r, query, q.resume))
	}
	if !up.taken {
		if closed == nil {
			closed = errcode.Errorf(errcode.Disconnected, "the node is being stopped; reconnect")
		}
		s.mu.Lock()
		s.end(closed, true)
		s.flush()
		s.mu.Unlock()
		return
	}
	ctx, done := h.cfg.Watch.Context(r.Context())
	defer done()
	select {
	case <-s.socket.done:
	case <-ctx.Done():
		if cut := standing.Ended(ctx); cut != nil {
			s.giveUp(cut)
		}
	}
	select {
	case <-s.socket.done:
	case <-r.Context().Done(): // the client is gone
		s.socket.hangUp()
		<-s.socket.done
	}
	s.finish()
}

// giveUp ends a stream that has not begun. The gateway ends the others, when their clients have to go.
func (s *stream) giveUp(why *errcode.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.open {
		s.end(why, true)
		s.flush()
	}
}

// setDeadline sets the deadline of the next write. The one that sets it is the one that writes, so nobody else holds the lock
// for long.
func (s *stream) setDeadline(t time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.over {
		return nil // the socket may serve another request by now
	}
	return s.control.SetWriteDeadline(t)
}

// lastWrite is how long a write may take that is under way when the stream is over.
const lastWrite = time.Second

// finish makes sure that nobody writes to the response any more.
func (s *stream) finish() {
	s.control.SetWriteDeadline(time.Now().Add(lastWrite))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.over = true
	s.control.SetWriteDeadline(time.Time{}) // the HTTP server may serve more requests on the connection
}

// credentials are the parameters of a request that the gateway's handshake has as well.
var credentials = []string{"key", "access_token", "accessToken", "clientId", "agent"}

// handshake is the request with which a WebSocket client would come.
func handshake(r *http.Request, query url.Values, resume string) *http.Request {
	own := url.Values{"v": {"5"}, "format": {"json"}, "heartbeats": {"false"}}
	for _, key := range credentials {
		if query.Has(key) {
			own[key] = query[key]
		}
	}
	if resume != "" {
		own.Set("resume", resume)
	}
	header := r.Header.Clone()
	for _, key := range []string{"Last-Event-Id", "Accept-Encoding", "Content-Length", "Sec-Websocket-Protocol", "Sec-Websocket-Extensions"} {
		header.Del(key)
	}
	header.Set("Connection", "Upgrade")
	header.Set("Upgrade", "websocket")
	header.Set("Sec-WebSocket-Version", "13")
	header.Set("Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==")
	return (&http.Request{
		Method: http.MethodGet, URL: &url.URL{Path: r.URL.Path, RawQuery: own.Encode()}, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: header, Body: http.NoBody, Host: r.Host, RemoteAddr: r.RemoteAddr, RequestURI: r.URL.Path,
	}).WithContext(r.Context())
}

type socketKey struct{}

// WithSocket keeps a connection's socket in the context of its requests. It is for http.Server.ConnContext.
func WithSocket(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, socketKey{}, c)
}
