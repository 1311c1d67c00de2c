package dispatch

import (
	"net/http"
	"strings"

	"innkeeper/channel/frame"
	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/telemetry/tracing"
)

// attempts are the spans of one request to a target, one for each trace that something in it belongs to. The target is told of the first;
// the others link to that.
type attempts []*tracing.Span

// traceRequest begins the spans of a request.
func traceRequest(t *tracing.Tracer, r *Rule, events []Event) (spans attempts) {
	if t == nil {
		return nil
	}
	seen := map[frame.Trace]bool{}
	for i := range events {
		e := &events[i]
		from := e.Trace
		if e.Kind != 0 && e.Kind != Gap {
			_, from = t.Event(e.App, e.Channel, e.Kind.String(), e.TimeMs)
		}
		if from == nil || seen[*from] {
			continue
		}
		seen[*from] = true
		span := t.Begin(from, "request to target", tracing.Client)
		span.Channel(r.App, e.Channel)
		span.Text("innkeeper.rule", r.ID)
		span.Text("messaging.message.id", e.ID)
		span.Count("messaging.batch.message_count", len(events))
		if len(spans) > 0 {
			span.Link(spans[0].Context())
		}
		spans = append(spans, span)
	}
	return spans
}

// inject adds the trace context to the headers of the first record.
func (a attempts) inject(records []target.Record) {
	if len(a) == 0 {
		return
	}
	h := http.Header{}
	a[0].Inject(h)
	if records[0].Headers == nil {
		records[0].Headers = map[string]string{}
	}
	for name := range h {
		records[0].Headers[strings.ToLower(name)] = h.Get(name)
	}
}

// end ends the spans. What a target answered is not repeated in them: it may hold anything.
func (a attempts) end(err error) {
	for _, span := range a {
		if err != nil {
			span.Fail(string(kindOf(err)))
		}
		span.End(nil)
	}
}
