package leadership

import "sync"

// WriteGate counts the calls that append to the Raft log, and holds new ones back during a leadership transfer. It is safe for concurrent use.
type WriteGate struct {
	mu     sync.Mutex
	counts writeCounts
	paused chan struct{} // closed at the end of the pause; nil if there is none
}

type writeCounts struct {
	running   int
	succeeded uint64
	failing   bool // the latest call has failed
}

// Do runs a call that appends to the log, after the end of any pause.
func (g *WriteGate) Do(call func() error) error {
	for paused := g.enter(); paused != nil; paused = g.enter() {
		<-paused
	}
	err := call()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.counts.running--
	g.counts.failing = err != nil
	if err == nil {
		g.counts.succeeded++
	}
	return err
}

// enter counts a call, or returns the pause that it has to wait for.
func (g *WriteGate) enter() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.paused == nil {
		g.counts.running++
	}
	return g.paused
}

// pause holds back new calls until resume, which must follow within a bounded time. Pauses must not overlap.
func (g *WriteGate) pause() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.paused = make(chan struct{})
}

func (g *WriteGate) resume() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.paused)
	g.paused = nil
}

func (g *WriteGate) load() writeCounts {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.counts
}
