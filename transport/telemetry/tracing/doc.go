// Package tracing records spans of distributed traces and exports them with the OpenTelemetry SDK, as OTLP over HTTP.
//
// A nil *Tracer and a nil *Span are tracing that is off, and a message that is not sampled: all their methods do nothing. Which publishes
// are traced is decided where they enter the cluster, and travels with them (frame.Trace). Which state events are follows from the events
// themselves, so that nodes agree on it without a word in the partition log; see Tracer.Event.
package tracing
