package tracing

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"innkeeper/channel/frame"
)

// fakeCollector answers requests without a network.
type fakeCollector func(*http.Request) (*http.Response, error)

func (f fakeCollector) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func answer(status int, header http.Header, body []byte) (*http.Response, error) {
	return &http.Response{StatusCode: status, Status: http.StatusText(status), Header: header, Body: io.NopCloser(bytes.NewReader(body))}, nil
}

// export runs a tracer in fake time with some ended spans, and stops it after an hour.
func export(t *testing.T, cfg Config, spans int, collector fakeCollector) (sent, dropped uint64, logged string) {
	var log lines
	synctest.Test(t, func(*testing.T) {
		cfg.URL, cfg.Sample = "http://user:pw@collector/hidden/v1/traces", 1
		cfg.Client, cfg.Logger = &http.Client{Transport: collector}, slog.New(slog.NewTextHandler(&log, nil))
		tracer := New(cfg)
		for range spans {
			tracer.Publish(&frame.Publish{}).End(nil)
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
		defer cancel()
		tracer.Run(ctx)
		sent, dropped = tracer.Stats()
	})
	return sent, dropped, log.String()
}

func TestRetryAfterIsHonored(t *testing.T) {
	var attempts []time.Time
	sent, dropped, _ := export(t, Config{}, 1, func(*http.Request) (*http.Response, error) {
		if attempts = append(attempts, time.Now()); len(attempts) == 1 {
			return answer(http.StatusTooManyRequests, http.Header{"Retry-After": {"120"}}, nil)
		}
		return answer(http.StatusOK, nil, nil)
	})
	if len(attempts) != 2 || attempts[1].Sub(attempts[0]) != 2*time.Minute || sent != 1 || dropped != 0 {
		t.Errorf("attempts at %v, %d sent, %d dropped; want two attempts 120 s apart", attempts, sent, dropped)
	}
}

func TestPartialSuccessIsCounted(t *testing.T) {
	for reported, want := range map[int64]uint64{0: 0, 2: 2, 99: 5} {
		body, err := proto.Marshal(&collectorpb.ExportTraceServiceResponse{
			PartialSuccess: &collectorpb.ExportTracePartialSuccess{RejectedSpans: reported, ErrorMessage: "too old"},
		})
		if err != nil {
			t.Fatal(err)
		}
		requests := 0
		sent, dropped, log := export(t, Config{}, 5, func(*http.Request) (*http.Response, error) {
			requests++
			return answer(http.StatusOK, http.Header{"Content-Type": {"application/x-protobuf"}}, body)
		})
		if requests != 1 || sent != 5-want || dropped != want || strings.Contains(log, "too old") != (want > 0) {
			t.Errorf("%d reported as rejected: %d requests, %d sent, %d dropped, log %q", reported, requests, sent, dropped, log)
		}
	}
}

// Spans wait while the collector cannot be reached, and the outage is logged once.
func TestOutageIsBridged(t *testing.T) {
	requests := 0
	sent, dropped, log := export(t, Config{BatchSize: 2}, 6, func(*http.Request) (*http.Response, error) {
		if requests++; requests <= 10 {
			return nil, errors.New("connection refused")
		}
		return answer(http.StatusOK, nil, nil)
	})
	if sent != 6 || dropped != 0 || strings.Count(log, "connection refused") != 1 || strings.Count(log, "accepts traces again") != 1 {
		t.Errorf("%d sent, %d dropped, %d requests, log %q", sent, dropped, requests, log)
	}
}

// Run returns although the collector never answers, and accounts for every span.
func TestStopDuringAnOutage(t *testing.T) {
	sent, dropped, _ := export(t, Config{BatchSize: 2, QueueSize: 10}, 12, func(r *http.Request) (*http.Response, error) {
		<-r.Context().Done()
		return nil, r.Context().Err()
	})
	if sent != 0 || dropped != 12 {
		t.Errorf("%d sent and %d dropped, want 0 and 12", sent, dropped)
	}
}

// The configuration wins over variables that the SDK reads itself, and the secrets in the URL are used but not logged.
func TestRequestFollowsTheConfiguration(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "https://other/")
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "other=1")
	t.Setenv("OTEL_TRACES_SAMPLER", "always_off")
	_, dropped, log := export(t, Config{Gzip: true}, 1, func(r *http.Request) (*http.Response, error) {
		user, password, _ := r.BasicAuth()
		if _, err := gzip.NewReader(r.Body); err != nil || r.URL.String() != "http://collector/hidden/v1/traces" || user+password != "userpw" || r.Header.Get("Other") != "" {
			t.Errorf("request to %s with %v: %v", r.URL, r.Header, err)
		}
		return answer(http.StatusBadRequest, nil, []byte("no tenant"))
	})
	if dropped != 1 || !strings.Contains(log, "no tenant") || strings.Contains(log, "hidden") || strings.Contains(log, "pw") {
		t.Errorf("%d dropped, log %q", dropped, log)
	}
}

func TestMalformedHeaderIsNotLogged(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "Bearer s3cret")
	var sdkLog lines
	otel.SetLogger(logr.FromSlogHandler(slog.NewTextHandler(&sdkLog, nil))) // in place of the default, which writes to stderr
	sent, _, log := export(t, Config{}, 1, func(*http.Request) (*http.Response, error) { return answer(http.StatusOK, nil, nil) })
	if all := log + sdkLog.String(); sent != 1 || strings.Contains(all, "s3cret") {
		t.Errorf("%d sent, log %q", sent, all)
	}
}

// Samplers that are not parent-based ignore the caller's decision, and still continue its trace.
func TestIgnoreCaller(t *testing.T) {
	// The trace id of parent ends with 0x8448..., which is in the upper half of the range.
	for _, c := range []struct {
		sample float64
		header string
		want   bool
	}{{0, parent, false}, {1, unsampled, true}, {0.5, parent, false}, {0.6, unsampled, true}} {
		tracer := New(Config{Sample: c.sample, IgnoreCaller: true})
		span := tracer.Publish(&frame.Publish{Trace: tracer.Caller(http.Header{"Traceparent": {c.header}})})
		if (span != nil) != c.want || span != nil && span.Parent()[:36] != parent[:36] {
			t.Errorf("%+v: got %q", c, span.Parent())
		}
	}
	if New(Config{IgnoreCaller: true}).Begin(&frame.Trace{ID: [16]byte{1}, Span: [8]byte{1}}, "order", Internal) != nil {
		t.Error("always_off records a span that another node has sampled")
	}
}
