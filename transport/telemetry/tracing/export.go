package tracing

import (
	"cmp"
	"context"
	"strings"
	"time"

	otelattr "go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"innkeeper/channel/frame"
)

const (
	defaultBatchSize  = 2048
	defaultBatchDelay = time.Second
	// flushTimeout is how long a stopping node tries to export the remaining spans.
	flushTimeout = 2 * time.Second
)

// Run hands ended spans to the OpenTelemetry SDK until ctx ends, and then flushes it. The SDK runs only within this call, so it adds no
// work to the goroutines that end spans. While the collector is unavailable the SDK blocks, and the Tracer's queue overflows.
func (t *Tracer) Run(ctx context.Context) {
	exporting, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(flushTimeout, abort) })()

	exporter, err := newExporter(exporting, t)
	if err != nil {
		t.cfg.Logger.Error("the trace exporter cannot be started; spans are dropped", "err", err)
		return
	}
	var attributes []otelattr.KeyValue
	for key, value := range t.cfg.Resource {
		attributes = append(attributes, text(key, value))
	}
	batch, r := min(cmp.Or(t.cfg.BatchSize, defaultBatchSize), cap(t.queue)), new(recorder)
	provider := sdk.NewTracerProvider(
		sdk.WithResource(resource.NewSchemaless(attributes...)),
		sdk.WithSampler(sdk.AlwaysSample()), // the Tracer has already decided
		sdk.WithIDGenerator(r),
		sdk.WithBatcher(exporter, sdk.WithBlocking(), sdk.WithMaxQueueSize(1), sdk.WithMaxExportBatchSize(batch),
			sdk.WithBatchTimeout(cmp.Or(t.cfg.BatchDelay, defaultBatchDelay)), sdk.WithExportTimeout(t.cfg.BatchTimeout)),
	)
	r.tracer = provider.Tracer("innkeeper")
	for ctx.Err() == nil {
		select {
		case s := <-t.queue:
			r.record(s)
		case <-ctx.Done():
		}
	}
	for range len(t.queue) {
		r.record(<-t.queue)
	}
	_ = provider.Shutdown(context.Background()) // abort bounds it, and the exporter logs failures
}

// recorder turns ended spans into spans of the SDK. It is also the SDK's ID generator, because other nodes already refer to a span's IDs.
type recorder struct {
	tracer  trace.Tracer
	current frame.Trace
}

func (r *recorder) NewIDs(context.Context) (trace.TraceID, trace.SpanID) {
	return r.current.ID, r.current.Span
}

func (r *recorder) NewSpanID(context.Context, trace.TraceID) trace.SpanID { return r.current.Span }

func (r *recorder) record(s *Span) {
	attributes := make([]otelattr.KeyValue, len(s.attributes))
	for i, a := range s.attributes {
		if a.text != "" {
			attributes[i] = text(a.key, a.text)
		} else {
			attributes[i] = otelattr.Int64(a.key, a.number)
		}
	}
	options := []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKind(s.kind)), trace.WithTimestamp(s.start), trace.WithAttributes(attributes...)}
	if s.link != nil {
		options = append(options, trace.WithLinks(trace.Link{SpanContext: spanContext(*s.link)}))
	}
	ctx := context.Background()
	if s.parent != [8]byte{} {
		ctx = trace.ContextWithSpanContext(ctx, spanContext(frame.Trace{ID: s.self.ID, Span: s.parent}))
	}
	r.current = s.self
	_, span := r.tracer.Start(ctx, validUTF8(s.name), options...)
	if s.failure != "" {
		span.SetStatus(codes.Error, validUTF8(s.failure))
	}
	span.End(trace.WithTimestamp(s.end))
}

func spanContext(t frame.Trace) trace.SpanContext {
	return trace.NewSpanContext(trace.SpanContextConfig{TraceID: t.ID, SpanID: t.Span, TraceFlags: trace.FlagsSampled})
}

func text(key, value string) otelattr.KeyValue {
	return otelattr.String(validUTF8(key), validUTF8(value))
}

// validUTF8 is needed because one invalid string, such as a client's channel name, would keep its whole batch from being encoded.
func validUTF8(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }
