package tracing

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	common "go.opentelemetry.io/proto/otlp/common/v1"
	trace "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"innkeeper/channel/frame"
)

// patience bounds every wait. Nothing is expected to take that long.
const patience = 30 * time.Second

// collector takes spans, as the official types read them.
type collector struct {
	*httptest.Server
	answer func(n int) int // the status of the nth request, from 1; nil: 200

	mu       sync.Mutex
	requests []*http.Request
	spans    chan *trace.ResourceSpans
}

func newCollector(t *testing.T, answer func(n int) int) *collector {
	c := &collector{answer: answer, spans: make(chan *trace.ResourceSpans, 100)}
	c.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		c.mu.Lock()
		c.requests = append(c.requests, r)
		n := len(c.requests)
		c.mu.Unlock()
		if c.answer != nil && c.answer(n) != http.StatusOK {
			w.WriteHeader(c.answer(n))
			return
		}
		// TracesData is laid as ExportTraceServiceRequest is.
		var data trace.TracesData
		if err := proto.Unmarshal(body, &data); err != nil {
			t.Error(err)
		}
		for _, one := range data.ResourceSpans {
			c.spans <- one
		}
	}))
	t.Cleanup(c.Close)
	return c
}

func start(t *testing.T, cfg Config) (tracer *Tracer, stop func()) {
	cfg.Client = http.DefaultClient
	tracer = New(cfg)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		tracer.Run(ctx)
	}()
	stop = sync.OnceFunc(func() {
		cancel()
		select {
		case <-done:
		case <-time.After(patience):
			t.Error("Run did not return")
		}
	})
	t.Cleanup(stop)
	return tracer, stop
}

func attributes(list []*common.KeyValue) string {
	var all []string
	for _, a := range list {
		all = append(all, fmt.Sprintf("%s=%s%d", a.Key, a.Value.GetStringValue(), a.Value.GetIntValue()))
	}
	return strings.Join(all, " ")
}

func TestSpansAreRead(t *testing.T) {
	c := newCollector(t, nil)
	tracer, stop := start(t, Config{URL: c.URL, Sample: 1, Headers: map[string]string{"Authorization": "Bearer x"}, Resource: map[string]string{"service.name": "s"}})
	p := &frame.Publish{App: "demo", Name: "chat:\xff", ID: "id", Messages: make([]frame.Message, 2)}
	first := tracer.Publish(p)
	if p.Trace == nil || *p.Trace != first.self {
		t.Fatal("the publish does not have its span's trace")
	}
	below := tracer.Begin(p.Trace, "order", Internal)
	below.Link(first.Context())
	below.End(errors.New("too bad"))
	first.End(nil)
	stop() // what is left is sent
	got := <-c.spans
	if a := attributes(got.Resource.Attributes); a != "service.name=s0" {
		t.Errorf("the resource is %q", a)
	}
	spans := got.ScopeSpans[0].Spans
	if len(spans) != 2 {
		t.Fatalf("got %v", spans)
	}
	order, publish := spans[0], spans[1]
	switch {
	case order.Name != "order" || publish.Name != "publish" || publish.Kind != trace.Span_SPAN_KIND_SERVER || order.Kind != trace.Span_SPAN_KIND_INTERNAL:
		t.Errorf("got %v", spans)
	case string(order.TraceId) != string(publish.TraceId) || string(order.ParentSpanId) != string(publish.SpanId) || len(publish.ParentSpanId) != 0:
		t.Errorf("the spans are not connected: %v", spans)
	case string(publish.TraceId) != string(first.self.ID[:]) || string(publish.SpanId) != string(first.self.Span[:]) || string(order.SpanId) != string(below.self.Span[:]):
		t.Errorf("the ids are not those that other nodes refer to: %v", spans)
	case order.Status.GetCode() != trace.Status_STATUS_CODE_ERROR || order.Status.GetMessage() != "too bad" || publish.Status.GetCode() != trace.Status_STATUS_CODE_UNSET:
		t.Errorf("wrong status: %v", spans)
	case string(order.Links[0].SpanId) != string(publish.SpanId):
		t.Errorf("wrong link: %v", order)
	case order.StartTimeUnixNano < publish.StartTimeUnixNano || order.EndTimeUnixNano > publish.EndTimeUnixNano:
		t.Errorf("wrong times: %v", spans)
	}
	const want = "innkeeper.app=demo0 messaging.destination.name=chat:\uFFFD0 messaging.message.id=id0 messaging.batch.message_count=2"
	if a := attributes(publish.Attributes); a != want {
		t.Errorf("got %q, want %q", a, want)
	}
	if r := c.requests[0]; r.Header.Get("Authorization") != "Bearer x" || r.Header.Get("Content-Type") != "application/x-protobuf" {
		t.Errorf("headers are %v", r.Header)
	}
	if sent, dropped := tracer.Stats(); sent != 2 || dropped != 0 {
		t.Errorf("%d sent and %d dropped", sent, dropped)
	}
}

// lines keeps what is logged.
type lines struct {
	mu sync.Mutex
	strings.Builder
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Builder.Write(b)
}

func TestCollectorThatFails(t *testing.T) {
	// The first batch is refused for good, the second accepted at the second try.
	c := newCollector(t, func(n int) int { return []int{400, 503, 200}[min(n, 3)-1] })
	var log lines
	tracer, stop := start(t, Config{URL: c.URL, Sample: 1, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	tracer.Publish(&frame.Publish{}).End(nil)
	counted := func(wantSent, wantDropped uint64) {
		t.Helper()
		for deadline := time.Now().Add(patience); ; time.Sleep(time.Millisecond) {
			if sent, dropped := tracer.Stats(); sent == wantSent && dropped == wantDropped {
				return
			} else if time.Now().After(deadline) {
				t.Fatalf("%d sent and %d dropped, want %d and %d", sent, dropped, wantSent, wantDropped)
			}
		}
	}
	counted(0, 1)
	tracer.Publish(&frame.Publish{ID: "second"}).End(nil)
	select {
	case got := <-c.spans:
		if a := attributes(got.ScopeSpans[0].Spans[0].Attributes); !strings.Contains(a, "second") {
			t.Errorf("got %s", a)
		}
	case <-time.After(patience):
		t.Fatal("the second batch was not sent again")
	}
	counted(1, 1)
	stop()
	if text := log.String(); strings.Count(text, "does not accept traces") != 1 || strings.Count(text, "accepts traces again") != 1 {
		t.Errorf("it is not logged once:\n%s", text)
	}
}

func TestFullQueueDrops(t *testing.T) {
	tracer := New(Config{Sample: 1}) // nobody sends
	for range queued + 3 {
		tracer.Publish(&frame.Publish{}).End(nil)
	}
	if _, dropped := tracer.Stats(); dropped != 3 {
		t.Errorf("%d dropped, want 3", dropped)
	}
}

func TestOffDoesNothing(t *testing.T) {
	var tracer *Tracer
	p := &frame.Publish{Messages: []frame.Message{{Extras: []byte(`{"headers":{"traceparent":"` + parent + `"}}`)}}}
	if allocs := testing.AllocsPerRun(100, func() {
		span := tracer.Publish(p)
		span.Channel("a", "b")
		span.Count("n", 1)
		span.End(nil)
		tracer.Begin(nil, "x", Internal).End(nil)
		tracer.Event("a", "b", "occupied", 1)
		tracer.Caller(nil)
	}); allocs != 0 || p.Trace != nil {
		t.Errorf("%v allocations, trace %v", allocs, p.Trace)
	}
}

const (
	parent    = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	unsampled = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00"
)

func TestCallerDecides(t *testing.T) {
	message := func(parent string) []frame.Message {
		return []frame.Message{{Extras: []byte(`{"headers":{"traceparent":"` + parent + `"}}`)}}
	}
	for _, c := range []struct {
		name     string
		sample   float64
		header   string
		messages []frame.Message
		trace    string // the trace that is continued, "new" for one of its own, "" for none
	}{
		{"header", 0, parent, nil, "0af7651916cd43dd8448eb211c80319c"},
		{"header of a later version", 0, "01" + parent[2:] + "-more", nil, "0af7651916cd43dd8448eb211c80319c"},
		{"extras", 0, "", message(parent), "0af7651916cd43dd8448eb211c80319c"},
		{"header before extras", 1, unsampled, message(parent), ""},
		{"not sampled", 1, unsampled, nil, ""},
		{"no caller", 1, "", nil, "new"},
		{"no caller, none sampled", 0, "", nil, ""},
		{"not readable", 1, "00-zz-1-01", nil, "new"},
		{"no ids", 1, "00-00000000000000000000000000000000-0000000000000000-01", nil, "new"},
		{"more than this version has", 1, parent + "-more", nil, "new"},
		{"extras that are no object", 1, "", []frame.Message{{Extras: []byte(`["traceparent"]`)}}, "new"},
	} {
		t.Run(c.name, func(t *testing.T) {
			tracer := New(Config{Sample: c.sample})
			p := &frame.Publish{Messages: c.messages, Trace: tracer.Caller(http.Header{"Traceparent": {c.header}})}
			span := tracer.Publish(p)
			switch {
			case c.trace == "" && (span != nil || p.Trace != nil):
				t.Errorf("traced as %+v", p.Trace)
			case c.trace == "":
			case span == nil:
				t.Error("not traced")
			case c.trace == "new" && span.parent != [8]byte{}, c.trace != "new" && hex.EncodeToString(span.self.ID[:]) != c.trace:
				t.Errorf("got %+v", span)
			case tracer.caller(span.Parent()) == nil || *tracer.caller(span.Parent()) != span.self:
				t.Errorf("%s is not read as it was written", span.Parent())
			}
		})
	}
}

func TestShareIsSampled(t *testing.T) {
	tracer := New(Config{Sample: 0.1})
	publishes, events := 0, 0
	const n = 20_000
	for i := range n {
		if tracer.Publish(&frame.Publish{}) != nil {
			publishes++
		}
		cause, commit := tracer.Event("demo", "chat:a", "occupied", int64(i))
		if commit != nil {
			events++
		}
		again, _ := New(Config{Sample: 0.1}).Event("demo", "chat:a", "occupied", int64(i))
		if (cause == nil) != (again == nil) || cause != nil && *cause != *again {
			t.Fatal("two nodes differ about an event")
		}
	}
	for _, got := range []int{publishes, events} { // 2,000 with a standard deviation of 42
		if got < 1700 || got > 2300 {
			t.Errorf("%d of %d are sampled, want a tenth", got, n)
		}
	}
}

func BenchmarkPublish(b *testing.B) {
	for _, c := range []struct {
		name   string
		tracer *Tracer
	}{{"off", nil}, {"1%", New(Config{Sample: 0.01})}, {"100%", New(Config{Sample: 1})}} {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			p := &frame.Publish{App: "demo", Name: "chat:a", ID: "x", Messages: make([]frame.Message, 1)}
			for b.Loop() {
				p.Trace = nil
				c.tracer.Publish(p).End(nil)
			}
		})
	}
}
