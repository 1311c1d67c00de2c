package egress

import (
	"context"
	"sync"
	"time"
)

// Renewer holds a client that manages its own connections, such as an HTTP transport or a gRPC channel. It replaces the client when a
// connection has an outdated address or has gone silent. A firewall or load balancer that forgets a connection tells neither end, and
// has usually forgotten the client's other connections too. Calls in progress finish on the old client.
type Renewer[T any] struct {
	open  func(*Watch) (T, error)
	close func(T)

	mu      sync.Mutex
	current *generation[T] // nil until the next call
}

// generation is one client. It is closed when it has been replaced and has no calls.
type generation[T any] struct {
	client    T
	watch     Watch
	calls     int
	responses uint64
}

// NewRenewer returns a Renewer without a client. open must not block, and its client must dial with the Watch's context.
func NewRenewer[T any](open func(*Watch) (T, error), close func(T)) *Renewer[T] {
	return &Renewer[T]{open: open, close: close}
}

// Call is one use of a client.
type Call[T any] struct {
	Client    T
	of        *generation[T]
	responses uint64 // of the generation, when the call began
}

// Outcome is what a call has shown about the client's connections.
type Outcome uint8

// The outcomes.
const (
	// Inconclusive is a call that was cancelled, or that failed in a way from which the client recovers automatically.
	Inconclusive Outcome = iota
	// Answered is a call that got any response.
	Answered
	// Silent is a call that timed out on an open connection. The client is replaced unless another call was answered meanwhile.
	Silent
	// Unusable replaces the client in any case.
	Unusable
)

// Begin returns the client for one call. Unless it fails, the caller must call End.
func (r *Renewer[T]) Begin() (Call[T], error) {
	var unused *generation[T]
	defer func() { r.release(unused) }()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current != nil && r.current.watch.Moved() {
		unused = r.replace()
	}
	if r.current == nil {
		g := &generation[T]{}
		var err error
		if g.client, err = r.open(&g.watch); err != nil {
			return Call[T]{}, err
		}
		r.current = g
	}
	g := r.current
	g.calls++
	return Call[T]{g.client, g, g.responses}, nil
}

// End ends a call.
func (r *Renewer[T]) End(c Call[T], outcome Outcome) {
	g := c.of
	r.mu.Lock()
	g.calls--
	if outcome == Answered {
		g.responses++
	}
	if g == r.current && (outcome == Unusable || outcome == Silent && g.responses == c.responses) {
		r.current = nil
	}
	unused := g != r.current && g.calls == 0
	r.mu.Unlock()
	if unused {
		r.release(g)
	}
}

// Discard closes the client as soon as it has no calls. A later call opens a new one.
func (r *Renewer[T]) Discard() {
	r.mu.Lock()
	unused := r.replace()
	r.mu.Unlock()
	r.release(unused)
}

// replace drops the current client, and returns it if it has no calls. The caller holds r.mu.
func (r *Renewer[T]) replace() (unused *generation[T]) {
	g := r.current
	if r.current = nil; g != nil && g.calls == 0 {
		return g
	}
	return nil
}

func (r *Renewer[T]) release(g *generation[T]) {
	if g != nil {
		r.close(g.client)
	}
}

// Expired reports whether the deadline of ctx has passed. Client libraries can notice that just before ctx does.
func Expired(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && !time.Now().Before(deadline)
}
