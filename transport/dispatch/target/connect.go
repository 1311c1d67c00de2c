package target

import (
	"context"
	"errors"
	"time"
)

// Connector opens a session with one server. It must dial through the given Sockets.
type Connector func(context.Context, *Sockets) (Session, error)

// Connectors returns a Connector for each server of the endpoint.
func (e *Endpoint) Connectors(connect func(ctx context.Context, sockets *Sockets, server string) (Session, error)) (list []Connector) {
	for _, server := range e.Servers {
		list = append(list, func(ctx context.Context, sockets *Sockets) (Session, error) { return connect(ctx, sockets, server) })
	}
	return list
}

// headStart is how long a server may take to connect before the next one is tried as well.
const headStart = 250 * time.Millisecond

// connect returns a session with the first server that completes its handshake. The attempts are staggered as in Happy Eyeballs (RFC 8305),
// so a silent server costs little time, and a slow one still has the whole timeout.
func (p *Pool) connect(ctx context.Context) (winner *pooledSession, failure error) {
	type result struct {
		session *pooledSession
		err     error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, first := make(chan result), int(p.preferred.Load())
	for started, finished := 0, 0; ; {
		var next <-chan time.Time
		if winner == nil && started < len(p.servers) {
			server := (first + started) % len(p.servers)
			started++
			next = time.After(headStart)
			go func() {
				s, err := p.connectTo(ctx, server)
				results <- result{s, err}
			}()
		}
		if finished == started {
			return winner, failure
		}
		select {
		case <-next:
		case r := <-results:
			finished++
			switch {
			case r.err == nil && winner == nil:
				winner, failure = r.session, nil
				p.preferred.Store(int64(winner.server))
				cancel()
			case r.err == nil:
				r.session.discard()
			case winner == nil && (failure == nil || StageOf(r.err) == Response): // a response explains more than silence does
				failure = r.err
			}
		}
	}
}

func (p *Pool) connectTo(ctx context.Context, server int) (*pooledSession, error) {
	s := &pooledSession{sockets: NewSockets(p.config.Dial), server: server}
	err := p.request(ctx, s, func(ctx context.Context) (err error) {
		s.Session, err = p.servers[server](ctx, s.sockets)
		if _, classified := errors.AsType[*Error](err); err != nil && !classified {
			return &Error{Stage: Connect, Err: err}
		}
		return err
	})
	if err != nil {
		s.sockets.Reset()
		return nil, err
	}
	return s, nil
}
