package target

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Session is a client of a broker or database. One goroutine uses it at a time.
type Session interface {
	// Write returns nil once all records are accepted. Otherwise it sets Accepted in those that are. When ctx ends, the session's sockets are reset.
	Write(ctx context.Context, records []*Record) error
	// Close releases the client. Its sockets are reset if that takes too long.
	Close()
}

// closeTimeout bounds the closing handshake of idle sessions.
const closeTimeout = time.Second

// Pool is a Target that gives each concurrent Send its own Session. A session whose request failed or was abandoned is
// discarded together with everything that it has buffered, so no client library retries in the background.
type Pool struct {
	config    *Config
	split     func([]Record) [][]*Record
	servers   []Connector
	preferred atomic.Int64 // the index of the server to try first

	mu   sync.Mutex
	idle []*pooledSession // at most one per concurrent Send
}

type pooledSession struct {
	Session
	sockets   *Sockets
	server    int // its index in Pool.servers
	throttled int // consecutive requests that were throttled entirely
}

// discard ends a session without a closing handshake.
func (s *pooledSession) discard() {
	s.sockets.Reset()
	s.Close()
}

// disconnect ends an idle session.
func (s *pooledSession) disconnect() {
	defer time.AfterFunc(closeTimeout, s.sockets.Reset).Stop()
	s.Close()
	s.sockets.Reset()
}

// NewPool returns a Pool without sessions. split is Rounds or Whole. Any one of the servers is enough.
func NewPool(c *Config, split func([]Record) [][]*Record, servers ...Connector) *Pool {
	return &Pool{config: c, split: split, servers: servers}
}

// Send implements Target.
func (p *Pool) Send(ctx context.Context, batch []Record) error {
	for i := range batch {
		batch[i].Accepted = false
	}
	for _, records := range p.split(batch) {
		s := p.takeCurrent()
		err := p.write(ctx, s, records)
		if e, ok := errors.AsType[*Error](err); ok && s != nil && e.Stage == Broken {
			records = slices.DeleteFunc(records, func(r *Record) bool { return r.Accepted })
			err = p.write(ctx, nil, records) // the server may have closed the session while it was idle
		}
		if err != nil {
			return err
		}
		for _, r := range records {
			r.Accepted = true
		}
	}
	return nil
}

// write makes one request. It connects first if s is nil.
func (p *Pool) write(ctx context.Context, s *pooledSession, records []*Record) error {
	if s == nil {
		var err error
		s, err = p.connect(ctx)
		if err != nil {
			return err
		}
	}
	err := p.request(ctx, s, func(ctx context.Context) error { return s.Write(ctx, records) })
	if p.keeps(s, records, err) {
		p.mu.Lock()
		p.idle = append(p.idle, s)
		p.mu.Unlock()
		return err
	}
	s.discard()
	if ctx.Err() == nil { // a server that is cut off from its cluster would win every handshake
		p.preferred.CompareAndSwap(int64(s.server), int64((s.server+1)%len(p.servers)))
	}
	if StageOf(err) == Timeout { // the idle sessions are probably dead too, and each would cost another timeout
		for idle := p.take(); idle != nil; idle = p.take() {
			idle.discard()
		}
	}
	return err
}

// keeps records the result of a request, and reports whether its session is used again. A broker may report an unreachable queue as it does a
// full one, so another server is tried if several requests in a row are throttled entirely.
func (p *Pool) keeps(s *pooledSession, records []*Record, err error) bool {
	const throttledMax = 3
	e := Classify(err)
	if e.Throttled && !slices.ContainsFunc(records, func(r *Record) bool { return r.Accepted }) {
		s.throttled++
		return s.throttled < throttledMax || len(p.servers) == 1
	}
	s.throttled = 0
	return err == nil || e.Class == Refused || e.Class == TooLarge || e.Throttled
}

func (p *Pool) request(ctx context.Context, s *pooledSession, do func(context.Context) error) error {
	return p.config.Request(ctx, func(ctx context.Context) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		defer context.AfterFunc(ctx, s.sockets.Reset)()
		return do(ctx)
	})
}

// takeCurrent is take, but ends the sessions whose address has changed.
func (p *Pool) takeCurrent() *pooledSession {
	var closing sync.WaitGroup
	defer closing.Wait()
	for {
		s := p.take()
		if s == nil || !s.sockets.Moved() {
			return s
		}
		closing.Go(s.disconnect)
	}
}

func (p *Pool) take() *pooledSession {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return nil
	}
	s := p.idle[len(p.idle)-1]
	p.idle = p.idle[:len(p.idle)-1]
	return s
}

// Close implements Target.
func (p *Pool) Close() error {
	var closing sync.WaitGroup
	for s := p.take(); s != nil; s = p.take() {
		closing.Go(s.disconnect)
	}
	closing.Wait()
	return nil
}
