package link

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"
)

// How a request fails before its handler answered.
var (
	ErrDown    = errors.New("cluster: the link is down")       // nothing is known about what the peer did
	ErrBusy    = errors.New("cluster: the peer is too busy")   // the peer did nothing
	ErrClosed  = errors.New("cluster: closed")                 // as ErrDown
	errTooMany = errors.New("cluster: too many open requests") // nothing was sent
)

// RemoteError is the text of an error that the peer's handler returned.
type RemoteError struct{ Text string }

func (e *RemoteError) Error() string { return e.Text }

const (
	requestsMax    = 1 << 16          // open ones of this node
	servingMax     = 256              // of one peer, being served at once; the cluster's own kinds have as many again
	requestTimeout = 30 * time.Second // when the caller's context has no deadline
)

// requests sends the requests of this node, and serves those of its peers.
type requests struct {
	links   *Manager
	control controlService

	mu     sync.Mutex
	last   uint64
	open   map[uint64]*call
	closed bool

	serving map[place]int // requests of others being served here
}

// place is what requests being served are counted by. Those of the cluster itself have places of their own: a peer whose
// application asks more than is served in time still renews its lease.
type place struct {
	node string
	own  bool
}

func placeOf(node string, kind byte) place { return place{node, kind >= KindReserved} }

type call struct {
	node    string
	control *controlConn // nil if the request uses the data connection
	done    chan result  // cap 1
}

type result struct {
	payload []byte
	err     error
}

func newRequests(l *Manager, isControl func(kind byte) bool) *requests {
	return &requests{links: l, control: controlService{l, isControl}, open: map[uint64]*call{}, serving: map[place]int{}}
}

func (r *requests) add(node string, control *controlConn) (uint64, *call, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.closed:
		return 0, nil, ErrClosed
	case len(r.open) >= requestsMax:
		return 0, nil, errTooMany
	}
	r.last++
	c := &call{node: node, control: control, done: make(chan result, 1)}
	r.open[r.last] = c
	return r.last, c, nil
}

// finish gives a call its result, unless it has one or was given up.
func (r *requests) finish(id uint64, node string, res result) {
	r.mu.Lock()
	c := r.open[id]
	if c == nil || c.node != node {
		r.mu.Unlock()
		return
	}
	delete(r.open, id)
	r.mu.Unlock()
	c.done <- res
}

func (r *requests) forget(id uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.open, id)
}

// answered takes a response frame.
func (r *requests) answered(node string, f frame) {
	id, body := binary.LittleEndian.Uint64(f.payload), f.payload[responsePrefix:]
	res := result{payload: body}
	switch f.kind {
	case statusOK:
	case statusBusy:
		res = result{err: ErrBusy}
	default:
		res = result{err: &RemoteError{string(body)}}
	}
	r.finish(id, node, res)
}

// drop fails the calls that match.
func (r *requests) drop(err error, match func(*call) bool) {
	r.mu.Lock()
	var dropped []*call
	for id, c := range r.open {
		if match(c) {
			dropped = append(dropped, c)
			delete(r.open, id)
		}
	}
	r.mu.Unlock()
	for _, c := range dropped {
		c.done <- result{err: err}
	}
}

func (r *requests) dropPeer(node string) {
	r.drop(ErrDown, func(c *call) bool { return c.node == node })
}

func (r *requests) dropAll() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.drop(ErrClosed, func(*call) bool { return true })
}

// enter takes one of a peer's places among the requests being served.
func (r *requests) enter(at place) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || r.serving[at] >= servingMax {
		return false
	}
	r.serving[at]++
	return true
}

func (r *requests) leave(at place) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.serving[at]--; r.serving[at] == 0 {
		delete(r.serving, at)
	}
}

// Request asks a node and waits for the answer.
func (l *Manager) Request(ctx context.Context, node string, kind byte, payload []byte) ([]byte, error) {
	if node == l.me.Node {
		return l.requests.callSelf(ctx, kind, payload)
	}
	return l.requests.call(ctx, node, kind, payload)
}

func (r *requests) call(ctx context.Context, node string, kind byte, payload []byte) ([]byte, error) {
	l := r.links
	session := l.Session(node)
	if session == 0 {
		return nil, ErrDown
	}
	if err := l.checkKind(node, kind); err != nil {
		return nil, err
	}
	timeout := requestTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline))
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	control := r.control.connFor(node, kind)
	id, c, err := r.add(node, control)
	if err != nil {
		return nil, err
	}
	defer r.forget(id)
	prefix := binary.LittleEndian.AppendUint64(make([]byte, 0, requestPrefix), id)
	prefix = binary.LittleEndian.AppendUint32(prefix, uint32(max(1, timeout/time.Millisecond)))
	var sent bool
	if control != nil {
		sent = control.send(frameRequest, kind, prefix, payload)
	} else {
		sent = r.sendPaced(ctx, node, session, frameRequest, kind, prefix, payload)
	}
	if !sent {
		return nil, cmp.Or(ctx.Err(), ErrDown)
	}
	select {
	case res := <-c.done:
		return res.payload, res.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (r *requests) callSelf(ctx context.Context, kind byte, payload []byte) ([]byte, error) {
	fn := r.links.servers[kind]
	if fn == nil {
		return nil, &RemoteError{fmt.Sprintf("cluster: no handler for requests of kind %d", kind)}
	}
	return fn(ctx, r.links.me, payload)
}

// serve serves a request from the data connection. ctx ends with that connection. The handler's context ends with the session,
// because the caller has given up by then.
func (r *requests) serve(ctx context.Context, from Peer, f frame) {
	var session uint64
	if p := r.links.peer(from.Node); p != nil {
		ctx, session = p.during(ctx)
	}
	r.runHandler(ctx, from, f, func(ctx context.Context, status byte, prefix, body []byte) {
		r.sendPaced(ctx, from.Node, session, frameResponse, status, prefix, body)
	})
}

// runHandler starts the handler of a request, and passes its response to send.
func (r *requests) runHandler(ctx context.Context, from Peer, f frame, send func(ctx context.Context, status byte, prefix, body []byte)) {
	l := r.links
	timeout := time.Duration(binary.LittleEndian.Uint32(f.payload[8:])) * time.Millisecond
	respond := func(ctx context.Context, status byte, body []byte) {
		send(ctx, status, f.payload[:responsePrefix], body)
	}
	fn, at := l.servers[f.kind], placeOf(from.Node, f.kind)
	switch {
	case fn == nil:
		l.count.framesUnhandled.Add(1)
		respond(ctx, statusError, fmt.Appendf(nil, "cluster: no handler for requests of kind %d", f.kind))
		return
	case !r.enter(at):
		l.count.requestsRefused.Add(1)
		respond(ctx, statusBusy, nil)
		return
	}
	l.wg.Go(func() {
		defer r.leave(at)
		ctx, cancel := context.WithTimeout(ctx, min(timeout, requestTimeout))
		defer cancel()
		body, err := fn(ctx, from, f.payload[requestPrefix:])
		if err == nil && len(body) > l.frameMax {
			err = fmt.Errorf("cluster: an answer of %d bytes is too large", len(body))
		}
		if err != nil {
			respond(ctx, statusError, []byte(err.Error()))
			return
		}
		respond(ctx, statusOK, body)
	})
}
