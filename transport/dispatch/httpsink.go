package dispatch

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cluster/clock"
	"innkeeper/transport/tracing"
)

// headerIdempotency, if only present, lets the client repeat a request at once on a new connection when the receiver has just closed the
// idle one that it was written to. Receivers have to expect an event twice anyhow.
const headerIdempotency = "Idempotency-Key"

// httpSink posts batches to a URL.
type httpSink struct {
	rule       *Rule
	signer     *signer
	client     *http.Client
	unanswered atomic.Int64  // requests
	site       func() string // nil: unnamed
	counts     func(ctx context.Context, app, channel string) (frame.Counts, error)
	tracer     *tracing.Tracer
	clock      *clock.Clock
}

// send makes one request. It ends within the rule's timeout, or soon after ctx.
func (s *httpSink) send(ctx context.Context, events []Event) error {
	payload, form, err := s.payload(ctx, events)
	if err != nil {
		return err
	}
	return s.post(ctx, payload, form, events)
}

// post makes one request with a body; ids are those of the events in it.
func (s *httpSink) post(ctx context.Context, payload []byte, form map[string]string, ids []Event) error {
	err := s.request(ctx, payload, form, ids)
	if err != nil && kindOf(err) == FailedTimeout {
		s.client.CloseIdleConnections() // a load balancer that forgot one connection has forgotten the others too
	}
	if f, ok := errors.AsType[*failure](err); ok && f.size && len(ids) == 1 {
		f.err, f.mend = fmt.Errorf("refuses a single event, a request of %d bytes; raise the target's limit on request bodies: %w", len(payload), f.err), true
	}
	return err
}

func (s *httpSink) request(ctx context.Context, payload []byte, form map[string]string, ids []Event) (err error) {
	r := s.rule
	trace := traceRequest(s.tracer, r, ids)
	defer func() { trace.end(err) }()
	ctx, cancel := context.WithTimeoutCause(ctx, r.Timeout, fmt.Errorf("no answer within %v", r.Timeout))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, r.URL, bytes.NewReader(payload))
	if err != nil {
		return err
	}
	req.Header = r.header()
	for name, value := range form {
		req.Header.Set(name, value)
	}
	if _, set := req.Header[headerIdempotency]; !set {
		req.Header[headerIdempotency] = nil // not sent
	}
	req.Host = req.Header.Get("Host") // "" is the URL's
	trace.inject(req.Header)
	s.signer.sign(req.Header, s.clock.Now(), ids, payload)
	s.unanswered.Add(1)
	resp, err := s.client.Do(req) // which closes the connection before it returns, if ctx ends
	s.unanswered.Add(-1)
	if err != nil {
		return transportFailure(ctx, err)
	}
	defer resp.Body.Close()
	if decidedByStatus(r, resp.StatusCode) {
		defer time.AfterFunc(answerTime, cancel).Stop()
	}
	return judge(ctx, r, resp)
}

// payload is the body of a request, and headers that go with it.
func (s *httpSink) payload(ctx context.Context, events []Event) ([]byte, map[string]string, error) {
	if s.rule.Format != Ably {
		return body(s.rule, events), nil, nil
	}
	items := make([]Item, len(events))
	for i := range events {
		var err error
		if items[i], err = s.item(ctx, &events[i]); err != nil {
			return nil, nil, err
		}
	}
	site := ""
	if s.site != nil {
		site = s.site()
	}
	payload, form := AblyRequest(s.rule, site, items)
	return payload, form, nil
}

func (s *httpSink) close() { s.client.CloseIdleConnections() }
