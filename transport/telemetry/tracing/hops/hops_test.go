package hops

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	trace "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"innkeeper/channel/event"
	"innkeeper/channel/frame"
	"innkeeper/channel/host"
	"innkeeper/transport/telemetry/tracing"
)

// collector takes spans without a network.
type collector struct {
	mu    sync.Mutex
	spans []*trace.Span
}

func (c *collector) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	var data trace.TracesData
	if err := errors.Join(err, proto.Unmarshal(body, &data)); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, one := range data.ResourceSpans {
		c.spans = append(c.spans, one.ScopeSpans[0].Spans...)
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(&bytes.Buffer{}), Request: r}, nil
}

// node is an owner whose neighbours keep what they get.
type node struct {
	*Recorder
	tracer *tracing.Tracer
	spans  collector
	owner  Owner
	out    host.Gateways
	log    host.Log

	publishes []*frame.Publish
	told      []frame.ToGateway
	refuse    error // by the log
}

func newNode() *node {
	n := &node{}
	n.tracer = tracing.New(tracing.Config{URL: "http://collector", Sample: 1, Client: &http.Client{Transport: &n.spans}})
	n.Recorder = New(n.tracer)
	n.owner, n.out, n.log = n.Owner(n), n.Gateways(n), n.Log(n)
	return n
}

func (n *node) FromGateway(_ frame.GatewayID, _ uint32, _ uint64, m frame.ToOwner) bool {
	n.publishes = append(n.publishes, m.(*frame.Publish))
	return true
}

func (n *node) ToGateway(_ frame.GatewayID, _ uint32, _ uint64, m frame.ToGateway) bool {
	n.told = append(n.told, m)
	return true
}

func (n *node) Propose(_ uint32, _ uint64, _ event.Transition, done func(error)) { done(n.refuse) }
func (*node) Occupied(uint32, func(host.Held) bool)                              {}
func (*node) Opened(uint32, func(host.Held) bool)                                {}

// recorded are the spans that have ended, each behind the one that it is below, and what it failed with.
func (n *node) recorded() string {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	n.tracer.Run(ctx) // sends what there is
	n.spans.mu.Lock()
	defer n.spans.mu.Unlock()
	var list []string
	for _, s := range n.spans.spans {
		i := slices.IndexFunc(n.spans.spans, func(p *trace.Span) bool { return bytes.Equal(p.SpanId, s.ParentSpanId) })
		name := s.Name
		if i >= 0 {
			name = n.spans.spans[i].Name + " > " + name
		}
		list = append(list, name+s.GetStatus().GetMessage())
	}
	n.spans.spans = nil
	return strings.Join(list, ", ")
}

var gateway = frame.GatewayID{Node: "n2", Boot: "b"}

// publish sends a publish to the owner, and returns it as its gateway has it.
func (n *node) publish(req uint64, traced bool) *frame.Publish {
	p := &frame.Publish{App: "demo", Name: "chat:a", Req: req, ID: fmt.Sprint(req)}
	if traced {
		p.Trace = &frame.Trace{ID: [16]byte{1}, Span: [8]byte{byte(req)}}
	}
	n.owner.FromGateway(gateway, 0, 1, p)
	return p
}

func (n *node) answer(req uint64, refusal frame.Refusal) {
	n.out.ToGateway(gateway, 0, 1, &frame.Published{Req: req, Refusal: refusal, Serial: "s"})
}

func TestPublish(t *testing.T) {
	n := newNode()
	p, plain := n.publish(1, true), n.publish(2, false)
	was := *p.Trace
	n.publish(3, true)
	if n.publishes[0].Trace == nil || *n.publishes[0].Trace == was || *p.Trace != was || n.publishes[1] != plain {
		t.Errorf("the owner has %+v and %+v", n.publishes[0], n.publishes[1])
	}
	n.Replicate(&frame.CopyPart{App: "demo", Name: "chat:a", Deliveries: []*frame.Delivery{{Trace: n.publishes[0].Trace}, {}}})()
	n.Replicate(&frame.CopyResume{})()
	n.answer(1, frame.Accepted)
	n.answer(2, frame.Accepted)
	n.answer(3, frame.Busy)
	n.answer(3, frame.Busy) // which was sent again
	if got := n.recorded(); got != "order > replicate, order, orderrefused" {
		t.Errorf("recorded %s", got)
	}
	if len(n.told) != 4 || n.open.Load() != 0 {
		t.Errorf("%d answers, %d open", len(n.told), n.open.Load())
	}
}

// The first gateway that is told of a registration hears what its client has caused.
func TestStateEvents(t *testing.T) {
	n := newNode()
	commit := func(kind event.Kind) {
		n.log.Propose(0, 1, event.Transition{Kind: kind, App: "demo", Name: "chat:a", TimeMs: 5}, func(error) {})
	}
	registered := &frame.Registered{App: "demo", Name: "chat:a"}
	n.refuse = errors.New(" too late")
	commit(event.Occupied)
	n.out.ToGateway(gateway, 0, 1, registered)
	n.refuse = nil
	commit(event.Occupied)
	n.out.ToGateway(gateway, 0, 1, registered)
	n.out.ToGateway(gateway, 0, 1, registered)
	commit(event.Vacated)
	if got := n.recorded(); got != "commit channel.occupied too late, commit channel.occupied, commit channel.vacated" {
		t.Errorf("recorded %s", got)
	}
	if caused, ok := n.told[1].(*frame.Caused); !ok || caused.Registered != registered || n.told[0] != registered || n.told[2] != registered {
		t.Errorf("the gateways got %+v", n.told)
	}
}

// Publishes that are never answered, since their owner is gone, do not fill the memory.
func TestUnansweredPublishesAreBounded(t *testing.T) {
	n := newNode()
	for i := range uint64(openMax + 10) {
		n.publish(i, true)
	}
	if len(n.orders) != openMax || len(n.publishes) != openMax+10 {
		t.Errorf("%d are remembered of %d", len(n.orders), len(n.publishes))
	}
}

func TestOff(t *testing.T) {
	n, r := newNode(), New(nil)
	if r.Owner(n) != Owner(n) || r.Gateways(n) != host.Gateways(n) || r.Log(n) != host.Log(n) {
		t.Error("something stands between the packages")
	}
	r.Replicate(&frame.CopyPart{Deliveries: []*frame.Delivery{{Trace: &frame.Trace{}}}})()
}
