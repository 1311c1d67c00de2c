package tracing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdk "go.opentelemetry.io/otel/sdk/trace"
)

const (
	defaultRequestTimeout = 10 * time.Second
	// A batch is retried until it is accepted or refused, with exponential backoff between these limits or as Retry-After says.
	firstRetry = time.Second
	maxRetry   = 10 * time.Second
)

// exporter wraps the SDK's OTLP exporter to count spans and to log outages. The SDK calls it from one goroutine.
type exporter struct {
	otlp      sdk.SpanExporter
	life      context.Context // ends all exports
	tracer    *Tracer
	collector *url.URL
	client    *http.Client // as configured
	failing   bool
}

func newExporter(life context.Context, t *Tracer) (*exporter, error) {
	collector, err := url.Parse(t.cfg.URL)
	if err != nil {
		return nil, errors.New("the collector's URL is invalid") // err would show its secrets
	}
	e := &exporter{life: life, tracer: t, collector: collector, client: cmp.Or(t.cfg.Client, &http.Client{})}
	compression := otlptracehttp.NoCompression
	if t.cfg.Gzip {
		compression = otlptracehttp.GzipCompression
	}
	// The SDK parses the environment too, and its process-wide logger quotes malformed entries, which may be secrets. The node has
	// already reported them without their values.
	otel.SetLogger(logr.Discard())
	// These options replace what the SDK reads from the environment, so that settings take precedence. TLS is part of the client.
	e.otlp, err = otlptracehttp.New(life,
		otlptracehttp.WithEndpointURL(t.cfg.URL), otlptracehttp.WithHeaders(t.cfg.Headers),
		otlptracehttp.WithCompression(compression), otlptracehttp.WithTLSClientConfig(nil),
		otlptracehttp.WithHTTPClient(&http.Client{
			Transport: e, CheckRedirect: e.client.CheckRedirect, Timeout: cmp.Or(t.cfg.RequestTimeout, defaultRequestTimeout),
		}),
		otlptracehttp.WithRetry(otlptracehttp.RetryConfig{Enabled: true, InitialInterval: firstRetry, MaxInterval: maxRetry}),
	)
	return e, err
}

// partialSuccess matches the SDK's error for a partial_success response. The error's type is not exported.
var partialSuccess = regexp.MustCompile(`(?s)^traces export: OTLP partial success: .*\((\d+) spans rejected\)$`)

// ExportSpans implements sdk.SpanExporter. It returns no error, because the SDK would pass that to a process-wide handler.
func (e *exporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(e.life, cancel)()

	err, rejected := e.life.Err(), uint64(0)
	if err == nil {
		err = e.otlp.ExportSpans(ctx, spans)
	}
	if err != nil {
		rejected = uint64(len(spans))
		if m := partialSuccess.FindStringSubmatch(err.Error()); m != nil {
			n, _ := strconv.ParseUint(m[1], 10, 64) // the largest value on overflow
			if rejected = min(rejected, n); rejected == 0 {
				err = nil // only a warning
			}
		}
	}
	e.report(err)
	e.tracer.dropped.Add(rejected)
	e.tracer.sent.Add(uint64(len(spans)) - rejected)
	return nil
}

// Shutdown implements sdk.SpanExporter.
func (e *exporter) Shutdown(ctx context.Context) error {
	defer e.client.CloseIdleConnections()
	return e.otlp.Shutdown(ctx)
}

// RoundTrip makes one attempt. It reports the failures that the SDK retries silently.
func (e *exporter) RoundTrip(r *http.Request) (*http.Response, error) {
	if user := e.collector.User; user != nil && r.Header.Get("Authorization") == "" { // the SDK drops this part of the URL
		password, _ := user.Password()
		r = r.Clone(r.Context())
		r.SetBasicAuth(user.Username(), password)
	}
	resp, err := cmp.Or(e.client.Transport, http.DefaultTransport).RoundTrip(r)
	if err != nil {
		if e.collector.Port() == "4317" {
			err = fmt.Errorf("%w (port 4317 is usually OTLP over gRPC; OTLP over HTTP has port 4318)", err)
		}
		e.report(err)
		return nil, temporaryError{err}
	}
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		e.report(fmt.Errorf("answered %s", resp.Status))
	}
	return resp, nil
}

// temporaryError makes the SDK retry after any network error. It would otherwise drop a batch while the collector restarts.
type temporaryError struct{ error }

func (temporaryError) Temporary() bool { return true }

// report logs the start and the end of an outage.
func (e *exporter) report(err error) {
	if e.life.Err() != nil {
		return
	}
	switch log, host := e.tracer.cfg.Logger, e.collector.Host; {
	case err != nil && !e.failing:
		message := strings.ReplaceAll(err.Error(), host+e.collector.EscapedPath(), host) // the path may hold a secret
		log.Warn("the collector does not accept traces; spans are dropped when the queue is full", "collector", host, "err", fmt.Sprintf("%.400s", message))
	case err == nil && e.failing:
		log.Info("the collector accepts traces again", "collector", host)
	}
	e.failing = err != nil
}
