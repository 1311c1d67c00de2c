package probe

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/coder/websocket"

	"innkeeper/actor/std/sleep"
	"innkeeper/actor/std/wakeup"
	"innkeeper/transport/errcode"
	"innkeeper/transport/web/handshake"
)

// Ticks is how many events a stream of KindTicks sends.
const Ticks = 9

const (
	tickInterval = 50 * time.Millisecond
	// These bound the open connections of one node.
	lifetime    = 30 * time.Second
	maxOfApp    = 32
	maxOfNode   = 256
	maxRunBytes = 64
)

// Event is one message of a WebSocket or an event stream. The first is sent immediately.
type Event struct {
	Node     string `json:"node"`
	Ms       int64  `json:"ms"`                 // since the connection began
	Departed bool   `json:"departed,omitempty"` // another connection of the run has ended
}

// hold serves a WebSocket or an event stream until it ends.
func (h *Handler) hold(w http.ResponseWriter, r *http.Request, app, kind string) *errcode.Error {
	ctx, cancel := context.WithTimeout(r.Context(), lifetime)
	defer cancel()
	run := r.URL.Query().Get(RunParameter)
	c := &connection{app: app, run: fmt.Sprintf("%.*s", maxRunBytes, run), cancel: cancel, departed: wakeup.New()}
	if !h.conns.add(c) {
		return errcode.Errorf(errcode.Busy, "too many probes are open on this node; try again in %v", lifetime)
	}
	defer h.conns.remove(c)

	var write func([]byte)
	if handshake.Asked(r) {
		socket, err := websocket.Accept(w, r, &websocket.AcceptOptions{InsecureSkipVerify: true}) // the credentials are not cookies
		if err != nil {
			return nil // Accept has responded
		}
		defer socket.CloseNow()
		ctx = socket.CloseRead(ctx)
		write = func(event []byte) { socket.Write(ctx, websocket.MessageText, event) }
	} else {
		// The headers of real streams, because proxies decide by them whether to buffer.
		w.Header().Set("Content-Type", "text/event-stream")
		w.Header().Set("Cache-Control", "no-store, no-transform")
		w.Header().Set("X-Accel-Buffering", "no")
		write = func(event []byte) {
			fmt.Fprintf(w, "data: %s\n\n", event)
			http.NewResponseController(w).Flush()
		}
	}
	began := time.Now()
	send := func(departed bool) { // a failed write ends ctx
		event, _ := json.Marshal(Event{Node: h.cfg.Node, Ms: time.Since(began).Milliseconds(), Departed: departed})
		write(event)
	}

	send(false)
	for sent := 1; kind == KindTicks && sent < Ticks && ctx.Err() == nil; sent++ {
		sleep.For(ctx, tickInterval)
		send(false)
	}
	select {
	case <-c.departed:
		send(true)
	case <-ctx.Done():
	}
	<-ctx.Done()
	return nil
}

type connection struct {
	app, run string
	cancel   func()
	departed wakeup.Signal
}

// connections has the open probes of a node.
type connections struct {
	mu      sync.Mutex
	open    []*connection
	closed  bool
	running sync.WaitGroup
}

// add reports whether there is room for c.
func (s *connections) add(c *connection) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	ofApp := 0
	for _, other := range s.open {
		if other.app == c.app {
			ofApp++
		}
	}
	if s.closed || ofApp >= maxOfApp || len(s.open) >= maxOfNode {
		return false
	}
	s.open = append(s.open, c)
	s.running.Add(1)
	return true
}

// remove notifies the other connections of c's run.
func (s *connections) remove(c *connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open = slices.DeleteFunc(s.open, func(other *connection) bool { return other == c })
	for _, other := range s.open {
		if other.app == c.app && other.run == c.run {
			other.departed.Raise()
		}
	}
	s.running.Done()
}

func (s *connections) close() {
	s.mu.Lock()
	s.closed = true
	for _, c := range s.open {
		c.cancel()
	}
	s.mu.Unlock()
	s.running.Wait()
}
