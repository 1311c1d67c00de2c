// Package hops records the steps of a traced publish or state event within the cluster: how its owner orders it, replicas keep it and the
// partition log commits it. A [Recorder] stands between gateways, owners and the log, and passes everything on.
package hops

import (
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/channel/event"
	"innkeeper/channel/frame"
	"innkeeper/channel/host"
	"innkeeper/transport/telemetry/tracing"
)

// Owner takes what gateways send to the owner of a channel.
type Owner interface {
	FromGateway(from frame.GatewayID, part uint32, epoch uint64, m frame.ToOwner) bool
}

// Recorder remembers what is traced and under way on this node. A nil one is tracing that is off.
type Recorder struct {
	tracer *tracing.Tracer

	open   atomic.Int64 // entries of both maps, so that most messages pass without the lock
	mu     sync.Mutex
	orders map[publish]order
	causes map[place]*frame.Trace // of channels that have just become occupied, until the first gateway is told
}

// publish names a publish under way: a gateway's boot numbers what it asks.
type publish struct {
	from frame.GatewayID
	req  uint64
}

// order is a publish that this node orders.
type order struct {
	span  *tracing.Span
	since time.Time
}

type place struct{ app, name string }

const (
	openMax = 4096        // entries of each map
	openAge = time.Minute // of a publish that is forgotten when there are as many
)

// New makes a Recorder; nil without a tracer.
func New(t *tracing.Tracer) *Recorder {
	if t == nil {
		return nil
	}
	return &Recorder{tracer: t, orders: map[publish]order{}, causes: map[place]*frame.Trace{}}
}

// Owner begins a span when a publish comes to its owner.
func (r *Recorder) Owner(next Owner) Owner {
	if r == nil {
		return next
	}
	return owner{next, r}
}

type owner struct {
	Owner
	*Recorder
}

func (o owner) FromGateway(from frame.GatewayID, part uint32, epoch uint64, m frame.ToOwner) bool {
	if p, ok := m.(*frame.Publish); ok && p.Trace != nil {
		m = o.begin(from, p)
	}
	return o.Owner.FromGateway(from, part, epoch, m)
}

// begin is the publish as the owner gets it: its gateway may still send the other one again.
func (r *Recorder) begin(from frame.GatewayID, p *frame.Publish) *frame.Publish {
	span := r.tracer.Begin(p.Trace, "order", tracing.Internal)
	span.Channel(p.App, p.Name)
	span.Text("messaging.message.id", p.ID)
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.orders) >= openMax {
		for key, o := range r.orders {
			if time.Since(o.since) > openAge {
				delete(r.orders, key)
			}
		}
	}
	if len(r.orders) >= openMax {
		return p
	}
	r.orders[publish{from, p.Req}] = order{span, time.Now()}
	r.count()
	traced := *p
	traced.Trace = span.Context()
	return &traced
}

// count notes how many entries there are; mu is held.
func (r *Recorder) count() { r.open.Store(int64(len(r.orders) + len(r.causes))) }

// Gateways ends the span of a publish when it is answered, and lets a gateway know what its client has caused.
func (r *Recorder) Gateways(next host.Gateways) host.Gateways {
	if r == nil {
		return next
	}
	return gateways{next, r}
}

type gateways struct {
	host.Gateways
	*Recorder
}

func (g gateways) ToGateway(to frame.GatewayID, part uint32, epoch uint64, m frame.ToGateway) bool {
	if g.open.Load() > 0 {
		switch of := m.(type) {
		case *frame.Published:
			g.answered(publish{to, of.Req}, of)
		case *frame.Registered:
			if cause := take(g.Recorder, g.causes, place{of.App, of.Name}); cause != nil {
				m = &frame.Caused{Registered: of, Trace: *cause}
			}
		}
	}
	return g.Gateways.ToGateway(to, part, epoch, m)
}

func (r *Recorder) answered(key publish, m *frame.Published) {
	span := take(r, r.orders, key).span
	span.Text("innkeeper.serial", m.Serial)
	if m.Refusal != frame.Accepted {
		span.Fail("refused")
	}
	span.End(nil)
}

// take removes an entry of one of the maps.
func take[K comparable, V any](r *Recorder, of map[K]V, key K) V {
	r.mu.Lock()
	defer r.mu.Unlock()
	v := of[key]
	delete(of, key)
	r.count()
	return v
}

// Log has a span for the commit of each state event.
func (r *Recorder) Log(next host.Log) host.Log {
	if r == nil {
		return next
	}
	return log{next, r}
}

type log struct {
	host.Log
	*Recorder
}

func (l log) Propose(part uint32, epoch uint64, e event.Transition, done func(error)) {
	kind := e.Kind.String()
	cause, commit := l.tracer.Event(e.App, e.Name, kind, e.TimeMs)
	if commit == nil {
		l.Log.Propose(part, epoch, e, done)
		return
	}
	if e.Kind != event.Occupied {
		cause = nil // it is time that has passed: the event's trace begins here
	}
	span := l.tracer.Named(commit, cause, "commit channel."+kind, tracing.Internal)
	span.Channel(e.App, e.Name)
	l.Log.Propose(part, epoch, e, func(err error) {
		span.End(err)
		if err == nil && cause != nil {
			l.mu.Lock()
			if len(l.causes) >= openMax {
				clear(l.causes)
			}
			l.causes[place{e.App, e.Name}] = cause
			l.count()
			l.mu.Unlock()
		}
		done(err)
	})
}

// Replicate begins the spans of publishes that this node keeps a replica of, and returns what ends them.
func (r *Recorder) Replicate(m frame.ToHost) (end func()) {
	part, ok := m.(*frame.CopyPart)
	if r == nil || !ok {
		return func() {}
	}
	var spans []*tracing.Span
	for _, d := range part.Deliveries {
		if span := r.tracer.Begin(d.Trace, "replicate", tracing.Internal); span != nil {
			span.Channel(part.App, part.Name)
			span.Text("innkeeper.serial", d.Serial)
			spans = append(spans, span)
		}
	}
	return func() {
		for _, span := range spans {
			span.End(nil)
		}
	}
}
