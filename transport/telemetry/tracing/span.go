package tracing

import (
	"encoding/hex"
	"net/http"
	"strings"
	"time"

	"innkeeper/channel/frame"
)

// Kind says which side of a call a span is, as OpenTelemetry numbers it.
type Kind uint8

// The kinds of spans.
const (
	Internal Kind = 1
	Server   Kind = 2 // for somebody outside of the cluster
	Client   Kind = 3 // asking somebody outside of the cluster
)

// Span is one step of a trace on one node. It belongs to one goroutine at a time until End.
type Span struct {
	tracer     *Tracer
	self       frame.Trace
	parent     [8]byte // zero for the first span of a trace
	link       *frame.Trace
	name       string
	kind       Kind
	start, end time.Time
	attributes []attribute
	failure    string // "" for none
}

type attribute struct {
	key    string
	text   string
	number int64 // where text is ""
}

// Context is what continues the trace below this span; nil for none.
func (s *Span) Context() *frame.Trace {
	if s == nil {
		return nil
	}
	return &s.self
}

// Text notes an attribute. It must not be a secret, nor what a message holds.
func (s *Span) Text(key, value string) {
	if s != nil && value != "" {
		s.attributes = append(s.attributes, attribute{key: key, text: value})
	}
}

// Count notes a number.
func (s *Span) Count(key string, n int) {
	if s != nil {
		s.attributes = append(s.attributes, attribute{key: key, number: int64(n)})
	}
}

// Channel notes what the span is about.
func (s *Span) Channel(app, name string) {
	if s != nil {
		s.Text("innkeeper.app", app)
		s.Text("messaging.destination.name", name)
	}
}

// Link names another span that this one has to do with, of another trace.
func (s *Span) Link(to *frame.Trace) {
	if s != nil {
		s.link = to
	}
}

// Began says that the span began earlier than it was made.
func (s *Span) Began(at time.Time) {
	if s != nil {
		s.start = at
	}
}

// Fail notes that the span ends with a failure.
func (s *Span) Fail(what string) {
	if s != nil {
		s.failure = what
	}
}

// End ends the span and has it sent. It never blocks. err is what it failed with, nil for nothing.
func (s *Span) End(err error) {
	if s == nil {
		return
	}
	if err != nil {
		s.failure = err.Error()
	}
	s.end = time.Now()
	s.tracer.put(s)
}

// header is that of W3C Trace Context.
const header = "Traceparent"

// Inject lets the receiver of a request continue the trace.
func (s *Span) Inject(h http.Header) {
	if s != nil {
		h.Set(header, s.Parent())
	}
}

// Parent is the value of the header traceparent for whoever continues the trace; "" for nothing to continue.
func (s *Span) Parent() string {
	if s == nil {
		return ""
	}
	return "00-" + hex.EncodeToString(s.self.ID[:]) + "-" + hex.EncodeToString(s.self.Span[:]) + "-01"
}

// parse reads a traceparent. It returns nil if the text is invalid.
func parse(text string) (_ *frame.Trace, sampled bool) {
	parts := strings.Split(strings.TrimSpace(text), "-")
	if len(parts) < 4 || len(parts[0]) != 2 || parts[0] == "ff" || parts[0] == "00" && len(parts) > 4 || len(parts[3]) != 2 {
		return nil, false
	}
	var t frame.Trace
	var version, flags [1]byte
	for i, to := range [][]byte{version[:], t.ID[:], t.Span[:], flags[:]} {
		if len(parts[i]) != 2*len(to) || strings.ToLower(parts[i]) != parts[i] {
			return nil, false
		}
		if _, err := hex.Decode(to, []byte(parts[i])); err != nil {
			return nil, false
		}
	}
	if t.ID == [16]byte{} || t.Span == [8]byte{} {
		return nil, false
	}
	return &t, flags[0]&1 != 0
}
