package diskhealth

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"innkeeper/actor/std/parallel"
)

// reportTTL is how long a peer's report counts. A node repeats its report every second while it has a problem, and for as long again
// afterwards.
const reportTTL = 10 * time.Second

// message is both the request and the response that nodes exchange: the sender's condition, and a flag byte. With flagImpaired,
// the length and the text of a problem follow. Later versions may append to it.
type message struct {
	condition Condition
	probe     bool // in a request: respond only after a test write has completed
	evacuate  bool // in a request: the sender asks to be cordoned because of its disk

	impairment Impairment // in a request
}

// The bits of the flag byte.
const (
	flagProbe = 1 << iota
	flagEvacuate
	flagImpaired
	// flagHandover is Impairment.Handover. It is sent with flagEvacuate, which earlier releases honor, and flagDiskFine if that
	// flag would not be set otherwise.
	flagHandover
	flagDiskFine
	flagRequired
)

var errMessage = errors.New("malformed disk report")

func (m message) encode() []byte {
	var flags byte
	if m.probe {
		flags |= flagProbe
	}
	if m.evacuate {
		flags |= flagEvacuate
	}
	if m.impairment.Problem == "" {
		return []byte{byte(m.condition), flags}
	}
	if m.impairment.Handover {
		flags |= flagHandover
		if m.impairment.Required {
			flags |= flagRequired
		}
		if !m.evacuate {
			flags |= flagEvacuate | flagDiskFine
		}
	}
	return append([]byte{byte(m.condition), flags | flagImpaired, byte(len(m.impairment.Problem))}, m.impairment.Problem...)
}

func decodeMessage(b []byte) (message, error) {
	if len(b) < 2 {
		return message{}, errMessage
	}
	flags, rest := b[1], b[2:]
	m := message{condition: Condition(b[0]), probe: flags&flagProbe != 0, evacuate: flags&(flagEvacuate|flagDiskFine) == flagEvacuate}
	if flags&flagImpaired == 0 {
		return m, nil
	}
	if len(rest) == 0 || rest[0] == 0 || int(rest[0]) >= len(rest) {
		return message{}, errMessage
	}
	handover := flags&flagHandover != 0
	m.impairment = Impairment{Problem: string(rest[1:][:rest[0]]), Handover: handover, Required: handover && flags&flagRequired != 0}
	return m, nil
}

// exchange sends a request to all nodes and returns the conditions of those that respond before ctx ends.
func exchange(ctx context.Context, ask AskFunc, nodes []string, request message) map[string]Condition {
	bodies, errs := parallel.Map(nodes, func(node string) ([]byte, error) { return ask(ctx, node, request.encode()) })
	responses := map[string]Condition{}
	for i, node := range nodes {
		if response, err := decodeMessage(bodies[i]); errs[i] == nil && err == nil {
			responses[node] = response.condition
		}
	}
	return responses
}

// reports holds the latest report of each node, this one included, and keeps the cordon in line with them.
type reports struct {
	cluster Cluster

	mu       sync.Mutex
	byNode   map[string]message
	received map[string]time.Time
	cordoned []string
}

// set records a report and returns whether its node is cordoned. The cluster has been told by then, so a node that has responded to
// a report places no partitions against it, even if it becomes the leader right away.
func (r *reports) set(node string, m message) (cordoned bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	r.byNode[node], r.received[node] = m, now
	for node, at := range r.received {
		if now.Sub(at) > reportTTL {
			delete(r.byNode, node)
			delete(r.received, node)
		}
	}
	if nodes := cordon(r.cluster.Members(), r.byNode); !slices.Equal(nodes, r.cordoned) {
		r.cordoned = nodes
		r.cluster.Cordon(nodes)
	}
	return slices.Contains(r.cordoned, node)
}

func (r *reports) of(node string) (latest message, cordoned bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byNode[node], slices.Contains(r.cordoned, node)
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
