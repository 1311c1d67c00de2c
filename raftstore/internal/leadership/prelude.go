package leadership

import "sync/atomic"

// Prelude is a step that must succeed once before a leader's first write. Unlike sync.Once, it is repeated after an error. The zero value is
// ready for use.
type Prelude struct {
	attempt atomic.Pointer[preludeAttempt] // in progress or successful
}

type preludeAttempt struct {
	done chan struct{}
	err  error
}

// Do runs step unless it has already succeeded. Concurrent calls share one attempt and its result.
func (p *Prelude) Do(step func() error) error {
	for {
		if a := p.attempt.Load(); a != nil {
			<-a.done
			return a.err
		}
		if a := (&preludeAttempt{done: make(chan struct{})}); p.attempt.CompareAndSwap(nil, a) {
			a.err = step()
			if a.err != nil {
				p.attempt.Store(nil)
			}
			close(a.done)
			return a.err
		}
	}
}
