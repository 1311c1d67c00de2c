package diskhealth

import (
	"context"
	"errors"
	"sync"
	"time"
)

// reportTTL is how long a peer's report counts. A node repeats its report every second while it has a problem, and for as long again
// afterwards.
const reportTTL = 10 * time.Second

// message is both the request and the response that nodes exchange: the sender's condition, and a flag byte. Later versions may
// append to it.
type message struct {
	condition Condition
	probe     bool // in a request: respond only after a test write has completed
}

var errMessage = errors.New("malformed disk report")

func (m message) encode() []byte {
	if m.probe {
		return []byte{byte(m.condition), 1}
	}
	return []byte{byte(m.condition), 0}
}

func decodeMessage(b []byte) (message, error) {
	if len(b) < 2 {
		return message{}, errMessage
	}
	return message{condition: Condition(b[0]), probe: b[1]&1 != 0}, nil
}

// exchange sends a request to all nodes and returns the conditions of those that respond before ctx ends.
func exchange(ctx context.Context, ask AskFunc, nodes []string, request message) map[string]Condition {
	var (
		mu        sync.Mutex
		all       sync.WaitGroup
		responses = map[string]Condition{}
	)
	for _, node := range nodes {
		all.Go(func() {
			body, err := ask(ctx, node, request.encode())
			if err != nil {
				return
			}
			if response, err := decodeMessage(body); err == nil {
				mu.Lock()
				defer mu.Unlock()
				responses[node] = response.condition
			}
		})
	}
	all.Wait()
	return responses
}

// reports holds the disk problems that other nodes have reported.
type reports struct {
	mu     sync.Mutex
	byNode map[string]report
}

type report struct {
	condition Condition
	received  time.Time
}

func (r *reports) set(node string, c Condition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c == OK {
		delete(r.byNode, node)
		return
	}
	if r.byNode == nil {
		r.byNode = map[string]report{}
	}
	r.byNode[node] = report{c, time.Now()}
}

func (r *reports) of(node string) Condition {
	r.mu.Lock()
	defer r.mu.Unlock()
	report, ok := r.byNode[node]
	if ok && time.Since(report.received) > reportTTL {
		delete(r.byNode, node)
		return OK
	}
	return report.condition
}

// prober runs one test write at a time. All who ask while one is running share the next.
type prober struct {
	wake chan struct{} // capacity 1

	mu   sync.Mutex
	next chan struct{} // nil while nobody has asked
}

// request returns a channel that is closed when a test write that began after the call has succeeded.
func (p *prober) request() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next == nil {
		p.next = make(chan struct{})
		p.wake <- struct{}{} // run receives the token before it resets next
	}
	return p.next
}

func (p *prober) run(ctx context.Context, probe func(context.Context) error) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.wake:
		}
		p.mu.Lock()
		done := p.next
		p.next = nil
		p.mu.Unlock()
		if probe(ctx) == nil {
			close(done)
		}
	}
}
