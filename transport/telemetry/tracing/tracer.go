package tracing

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"log/slog"
	"math"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"innkeeper/channel/frame"
)

// Config says what a Tracer samples, and where it sends that.
type Config struct {
	URL      string            // of the collector, path included
	Headers  map[string]string // of every request
	Client   *http.Client
	Sample   float64           // share of publishes and state events that are traced, 0 to 1
	Resource map[string]string // attributes of this node
	Logger   *slog.Logger      // nil discards

	// IgnoreCaller applies Sample to the trace ID of a caller, instead of following the caller's sampling decision.
	IgnoreCaller bool
	Gzip         bool

	// Zero selects the default.
	QueueSize      int           // spans that wait for the collector; 8,192
	BatchSize      int           // spans per request; 2,048
	BatchDelay     time.Duration // between requests that are not full; 1 s
	BatchTimeout   time.Duration // for a batch, including retries; none
	RequestTimeout time.Duration // for one attempt; 10 s
}

// queued is how many spans may wait for the collector, of a few hundred bytes each. Later ones are dropped.
const queued = 8192

// Tracer samples, and sends what has ended to a collector while Run runs. Its methods may be called from any goroutine. A nil one does
// nothing.
type Tracer struct {
	cfg   Config
	below uint64 // ids of traces that are sampled end with less
	queue chan *Span

	sent, dropped atomic.Uint64
}

// New makes a Tracer. Nothing is sent before Run.
func New(c Config) *Tracer {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return &Tracer{cfg: c, below: uint64(min(max(c.Sample, 0), 1) * (1 << 63)), queue: make(chan *Span, cmp.Or(c.QueueSize, queued))}
}

// Stats says how many spans the collector accepted, and how many it was not sent or refused.
func (t *Tracer) Stats() (sent, dropped uint64) {
	if t == nil {
		return 0, 0
	}
	return t.sent.Load(), t.dropped.Load()
}

// sampled decides by the end of a trace's id, as the samplers of OpenTelemetry do that take a share.
func (t *Tracer) sampled(end uint64) bool { return end>>1 < t.below }

func (t *Tracer) put(s *Span) {
	select {
	case t.queue <- s:
	default:
		t.dropped.Add(1)
	}
}

// Begin begins a span below another one, maybe of another node. It is nil where nothing is traced.
func (t *Tracer) Begin(below *frame.Trace, name string, kind Kind) *Span {
	if t == nil || below == nil {
		return nil
	}
	self := frame.Trace{ID: below.ID}
	binary.BigEndian.PutUint64(self.Span[:], rand.Uint64N(math.MaxUint64)+1)
	return t.Named(&self, below, name, kind)
}

// Named begins a span whose id is known already. below is nil for the first one of a trace.
func (t *Tracer) Named(self, below *frame.Trace, name string, kind Kind) *Span {
	if t == nil || self == nil || t.cfg.IgnoreCaller && t.below == 0 {
		return nil
	}
	s := &Span{tracer: t, self: *self, name: name, kind: kind, start: time.Now()}
	if below != nil {
		s.parent = below.Span
	}
	return s
}

// Caller is the trace that an HTTP request continues; nil for none.
func (t *Tracer) Caller(h http.Header) *frame.Trace {
	if t == nil {
		return nil
	}
	return t.caller(h.Get(header))
}

// caller reads a traceparent. It returns the zero Trace if that trace is not sampled, and nil if the text is invalid.
func (t *Tracer) caller(traceparent string) *frame.Trace {
	trace, sampled := parse(traceparent)
	if trace == nil {
		return nil
	}
	if t.cfg.IgnoreCaller {
		sampled = t.sampled(binary.BigEndian.Uint64(trace.ID[8:]))
	}
	if !sampled {
		return &frame.Trace{}
	}
	return trace
}

// Publish begins the span of a publish that comes from a client, and has it travel on with the publish. It continues the trace that the
// client names: in a header of its request, which is p.Trace then, or in extras.headers.traceparent of the first message. That client
// decides whether it is sampled, unless Config.IgnoreCaller is set. Without one, the share does.
func (t *Tracer) Publish(p *frame.Publish) *Span {
	if t == nil {
		return nil
	}
	return t.publish(p)
}

func (t *Tracer) publish(p *frame.Publish) *Span {
	from := p.Trace
	p.Trace = nil
	if from == nil {
		from = t.inExtras(p.Messages)
	}
	var s *Span
	switch {
	case from == nil:
		end := rand.Uint64()
		if !t.sampled(end) {
			return nil
		}
		var root frame.Trace
		binary.BigEndian.PutUint64(root.ID[:], rand.Uint64N(math.MaxUint64)+1)
		binary.BigEndian.PutUint64(root.ID[8:], end)
		binary.BigEndian.PutUint64(root.Span[:], rand.Uint64N(math.MaxUint64)+1)
		s = t.Named(&root, nil, "publish", Server)
	case *from == frame.Trace{}:
		return nil
	default:
		s = t.Begin(from, "publish", Server)
	}
	s.Channel(p.App, p.Name)
	s.Text("messaging.message.id", p.ID)
	s.Text("innkeeper.connection", p.ConnID)
	s.Count("messaging.batch.message_count", len(p.Messages))
	p.Trace = s.Context()
	return s
}

// inExtras is the trace that a message names among its headers.
func (t *Tracer) inExtras(messages []frame.Message) *frame.Trace {
	if len(messages) == 0 || !bytes.Contains(messages[0].Extras, []byte(`"traceparent"`)) {
		return nil
	}
	var traceparent string
	if json.Unmarshal(frame.ObjectOf(frame.ObjectOf(messages[0].Extras)["headers"])["traceparent"], &traceparent) != nil {
		return nil
	}
	return t.caller(traceparent)
}

// Event is the trace of a state event: cause is the span of what caused it, and commit that of its commit in the partition log. Both are
// nil when it is not sampled. They are made of what every node knows of the event, so each names the same ones.
func (t *Tracer) Event(app, channel, kind string, timeMs int64) (cause, commit *frame.Trace) {
	if t == nil {
		return nil, nil
	}
	sum := sha256.Sum256([]byte(strconv.Quote(app) + strconv.Quote(channel) + kind + strconv.FormatInt(timeMs, 10)))
	if !t.sampled(binary.BigEndian.Uint64(sum[8:])) {
		return nil, nil
	}
	cause, commit = &frame.Trace{ID: [16]byte(sum[:16])}, &frame.Trace{ID: [16]byte(sum[:16])}
	copy(cause.Span[:], sum[16:])
	copy(commit.Span[:], sum[24:])
	return cause, commit
}
