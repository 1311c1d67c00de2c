package target

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// fixedSession gives every write the same result.
type fixedSession struct{ result error }

func (s fixedSession) Write(context.Context, []*Record) error { return s.result }
func (fixedSession) Close()                                   {}

func (s fixedSession) connect(context.Context, *Sockets) (Session, error) { return s, nil }

// A server that is cut off from its cluster still completes handshakes.
func TestPoolLeavesAServerThatCannotWrite(t *testing.T) {
	cause := errors.New("no quorum")
	silent := func(ctx context.Context, _ *Sockets) (Session, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	for name, c := range map[string]struct {
		err      error
		attempts int
	}{
		"timeout":    {Failed(Timeout, cause), 2},
		"error":      {Rejection(Retry, "503", nil, cause), 2},
		"throttling": {Throttling("nack", cause), 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := NewPool(&Config{Timeout: time.Second}, Rounds, fixedSession{c.err}.connect, silent, fixedSession{}.connect)
				defer p.Close()
				for attempt := 1; attempt <= 10; attempt++ {
					if err := p.Send(t.Context(), []Record{{Channel: "room"}}); (err == nil) != (attempt >= c.attempts) {
						t.Fatalf("attempt %d returned %v; want success from attempt %d", attempt, err, c.attempts)
					}
				}
			})
		})
	}
}
